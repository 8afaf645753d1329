# Takes the brokers over, and restarts one after the other into KRaft mode. It stops at the first broker that is not fully
# back. Run it again to go on from wherever it stopped.
- name: Take over
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Ask how far the migration is
      ansible.builtin.command: zk2kraft status --json {{ zk2kraft_controllers }}
      register: status
      changed_when: false

    - name: Copy the metadata, and have every broker show that it works with the controllers
      ansible.builtin.command: zk2kraft go {{ zk2kraft_controllers }}
      when: (status.stdout | from_json).migration_state not in ['MIGRATION', 'POST_MIGRATION']

- name: Restart a broker
  hosts: brokers
  serial: 1
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_tasks: tasks/id.yml

    - name: Find out whether an earlier run has replaced its configuration
      ansible.builtin.command: grep -q ^process.roles= {{ kafka_config }}
      register: replaced
      failed_when: replaced.rc > 1
      changed_when: false

    - name: Replace its configuration
      when: replaced.rc == 1
      block:
        - name: Read the present one
          ansible.builtin.slurp: {src: "{{ kafka_config }}"}
          register: old
          no_log: true

        # The file is decoded by the shell, because it need not be UTF-8. Exit code 3 means "not now".
        - name: Wait until the broker can be spared, and get its new configuration
          ansible.builtin.shell:
            cmd: >-
              { base64 -d; printf '\n\nbroker.id=%d\n' {{ id.stdout }}; } |
              zk2kraft next --broker-config /dev/stdin --write - {{ zk2kraft_next_flags }} {{ zk2kraft_controllers }}
            stdin: "{{ old.content }}"
          delegate_to: localhost
          become: false
          register: new
          until: new.rc != 3
          retries: 12
          delay: 10
          ignore_errors: true
          changed_when: false
          no_log: true

        - name: Show what zk2kraft said
          ansible.builtin.debug: {var: new.stderr_lines}
          failed_when: new.rc != 0 or 'process.roles=' not in new.stdout

        - name: Keep the old configuration for a way back
          ansible.builtin.command: cp -p {{ kafka_config }} {{ kafka_config }}.zookeeper

        - name: Stop the broker
          ansible.builtin.systemd: {name: "{{ kafka_service }}", state: stopped}

        # It is written only now, so that a broker that has this file and runs was also started with it.
        - name: Write the new configuration
          ansible.builtin.copy: {content: "{{ new.stdout }}\n", dest: "{{ kafka_config }}", owner: "{{ kafka_user }}", mode: "0600"}
          no_log: true

    - name: Switch to the new release
      ansible.builtin.file: {path: "{{ kafka_link }}", src: "{{ kafka_new }}", state: link, follow: false}

    - name: Start the broker
      ansible.builtin.systemd: {name: "{{ kafka_service }}", state: started}

    # Brokers that were done before this run are passed over, because an interrupted run may have left a later one down.
    - name: Wait until it is back, its listeners answer as before, and every replica is in sync
      ansible.builtin.command: zk2kraft wait --broker {{ id.stdout }} --within {{ kafka_back_within }} {{ zk2kraft_controllers }}
      delegate_to: localhost
      become: false
      changed_when: false
      when: id.stdout | int not in (hostvars.localhost.status.stdout | from_json).modes.in_kraft_mode

- name: Check the result
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Every broker is back, and every replica is in sync
      ansible.builtin.command: zk2kraft next --json --despite-partitions {{ zk2kraft_controllers }}
      register: rest
      until: rest.rc != 3
      retries: 12
      delay: 10
      changed_when: false

    - name: No broker remains, unless you have used --limit
      ansible.builtin.debug: {msg: "still to be restarted: {{ (rest.stdout | from_json).remaining }}"}
      failed_when: ansible_limit is not defined and (rest.stdout | from_json).remaining != []
