# Migrates the cluster whose zk2kraft.toml is beside this file. Run it again to go on from wherever it stopped.
- name: Take over
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Check the cluster, start the controllers, and take the brokers over
      ansible.builtin.command: {cmd: zk2kraft migrate --until takeover --yes, chdir: "{{ playbook_dir }}"}

- name: Restart one broker after the other
  hosts: brokers
  serial: 1
  gather_facts: false
  any_errors_fatal: true
  tasks:
    # Your own tasks go before and after this one, for example to silence an alert.
    - name: Restart it into KRaft mode, and wait until everything is in sync
      ansible.builtin.command: {cmd: "zk2kraft step brokers --brokers {{ broker_id }}", chdir: "{{ playbook_dir }}"}
      delegate_to: localhost

- name: Leave ZooKeeper for good, with -e finalize=yes
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Finalize, start Kafka's controllers, and remove zk2kraft
      ansible.builtin.command: {cmd: zk2kraft migrate --yes, chdir: "{{ playbook_dir }}"}
      when: finalize | default(false) | bool
