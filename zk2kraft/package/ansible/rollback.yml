# Goes back to ZooKeeper, at any time before finish.yml. Run it again to go on from wherever it stopped.
- name: Check that there is a way back
  hosts: localhost
  gather_facts: false
  tasks:
    - name: The migration is not finalized
      ansible.builtin.command: zk2kraft status --json {{ zk2kraft_controllers }}
      register: status
      failed_when: status.rc != 0 or (status.stdout | from_json).migration_state == 'POST_MIGRATION'
      changed_when: false

# These come first and all at once, because nothing gets in sync without them.
- name: Return the brokers that are down
  hosts: brokers
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_tasks: tasks/id.yml

    - name: Look for its old configuration
      ansible.builtin.stat: {path: "{{ kafka_config }}.zookeeper"}
      register: kept

    - name: Find out whether it runs
      ansible.builtin.systemd: {name: "{{ kafka_service }}"}
      register: service

    - name: Find out whether it serves clients
      ansible.builtin.set_fact:
        is_down: >-
          {{ service.status.ActiveState != 'active'
          or id.stdout | int in (hostvars.localhost.status.stdout | from_json).modes.fenced }}

    - ansible.builtin.import_tasks: tasks/as-it-was.yml
      when: kept.stat.exists and is_down | bool

- name: Return a broker that runs
  hosts: brokers
  serial: 1
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - when: kept.stat.exists and not is_down | bool
      block:
        - ansible.builtin.import_tasks: tasks/in-sync.yml
        - ansible.builtin.import_tasks: tasks/as-it-was.yml

        # A broker that had to be killed still counts as in sync until its session ends.
        - name: Wait until it has registered in ZooKeeper mode
          ansible.builtin.command: zk2kraft status --json {{ zk2kraft_controllers }}
          delegate_to: localhost
          become: false
          register: now
          until: now.rc == 0 and id.stdout | int in (now.stdout | from_json).modes.remaining
          retries: "{{ kafka_back_within | int // 10 }}"
          delay: 10
          changed_when: false

- name: Give the controller role back
  hosts: controllers
  gather_facts: false
  become: true
  tasks:
    # Before the first restart there is nothing to wait for, and before `go` no controller could say so.
    - ansible.builtin.import_tasks: tasks/in-sync.yml
      run_once: true
      when: groups.brokers | map('extract', hostvars, ['kept', 'stat', 'exists']) is any

    - name: Keep the controller from starting with its machine
      ansible.builtin.systemd: {name: "zk2kraft@{{ node_id }}", enabled: false}

    - name: Have the brokers elect one of them
      ansible.builtin.command: zk2kraft rollback {{ zk2kraft_controllers }}
      delegate_to: localhost
      become: false
      run_once: true
