# Ends the migration for good, starts Apache Kafka's own controllers, fetches the report, and removes zk2kraft.
- name: Finalize, and hand over to Apache Kafka
  hosts: controllers
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars: &directory
    ours: /var/lib/zk2kraft/{{ node_id }}
  tasks:
    - name: Find out whether an earlier run has handed over
      ansible.builtin.stat: {path: "{{ ours }}/raft"}
      register: raft

    - name: Nothing is in the place of the directory of Kafka's controller
      ansible.builtin.stat: {path: "{{ kafka_controller_dir }}"}
      register: place
      failed_when: raft.stat.exists and place.stat.exists

    - name: Kafka's user can read the certificates and keytabs that its controller will need
      ansible.builtin.shell: |
        set -e
        for file in $(sed -n -e 's/^[^=]*[.]location=//p' -e 's/.*keyTab[^"]*"\([^"]*\)".*/\1/p' {{ ours }}/kafka.properties); do
          case $file in {{ ours }}/*) ;; *) runuser -u {{ kafka_user }} -- cat "$file" > /dev/null ;; esac
        done
      when: raft.stat.exists
      changed_when: false

    - name: Write the service of Kafka's controller
      ansible.builtin.copy:
        dest: /etc/systemd/system/kafka-controller.service
        mode: "0644"
        content: |
          [Unit]
          Description=Apache Kafka controller
          Wants=network-online.target
          After=network-online.target

          [Service]
          User={{ kafka_user }}
          LogsDirectory=kafka-controller
          Environment=LOG_DIR=/var/log/kafka-controller KAFKA_HEAP_OPTS=-Xmx{{ kafka_controller_heap }}
          ExecStart={{ kafka_new }}/bin/kafka-server-start.sh {{ kafka_controller_dir }}/kafka.properties
          Restart=on-failure
          SuccessExitStatus=143
          LimitNOFILE=100000

          [Install]
          WantedBy=multi-user.target

    - name: End the migration
      when: ansible_play_hosts | map('extract', hostvars, ['raft', 'stat', 'exists']) | list is all
      delegate_to: localhost
      become: false
      run_once: true
      block:
        - name: Check that it can be finalized
          ansible.builtin.command: zk2kraft finalize --dry-run {{ zk2kraft_controllers }}
          register: checked
          changed_when: false

        - name: Show the result, and stop unless you have added -e finalize=yes
          ansible.builtin.debug: {var: checked.stdout_lines}
          failed_when: not finalize | default(false) | bool

        - name: Finalize
          ansible.builtin.command: zk2kraft finalize --yes {{ zk2kraft_controllers }}

        - name: All controllers can hand over, and the configuration of Kafka's is complete
          ansible.builtin.command: zk2kraft hand-over --to {{ kafka_new_release }} --dry-run --json {{ zk2kraft_controllers }}
          register: possible
          failed_when: >-
            possible.rc != 0 or (possible.stdout | from_json).left_behind != []
            or 'add to kafka.properties' in possible.stdout
          changed_when: false

        - name: Hand the log over
          ansible.builtin.command: zk2kraft hand-over --to {{ kafka_new_release }} {{ zk2kraft_controllers }}

# The cluster has no controller now, so a machine that fails must not hold up the others.
- name: Start Apache Kafka's controllers
  hosts: controllers
  gather_facts: false
  become: true
  vars: *directory
  tasks:
    - name: Copy the directory
      when: not place.stat.exists
      block:
        - name: Wait until zk2kraft has left it
          ansible.builtin.wait_for: {path: "{{ ours }}/before-hand-over/raft", timeout: 60}

        - name: Disable zk2kraft
          ansible.builtin.systemd: {name: "zk2kraft@{{ node_id }}", state: stopped, enabled: false}

        # It gets its name last, because Kafka must never start with half of it.
        - name: Copy it for Kafka's user
          ansible.builtin.shell: |
            set -e
            part={{ kafka_controller_dir | quote }}.part
            rm -rf "$part"
            cp -a {{ ours }} "$part"
            sed -i "s|{{ ours }}|{{ kafka_controller_dir }}|" "$part/kafka.properties"
            chown -R {{ kafka_user }}: "$part"
            sync -f "$part"
            mv -T "$part" {{ kafka_controller_dir | quote }}

    # Otherwise it could be taken back with `hand-over --undo` after Kafka's controllers have changed the copy.
    - name: Delete the original, if the copy is of the same hand-over
      ansible.builtin.shell:
        cmd: cmp {{ ours }}/before-hand-over/hand-over.json {{ kafka_controller_dir }}/before-hand-over/hand-over.json && rm -r {{ ours }}
        removes: "{{ ours }}"

    - name: Start Kafka's controller
      ansible.builtin.systemd: {name: kafka-controller, state: started, enabled: true, daemon_reload: true}

    - name: Wait until one of them is active, and every partition has its leader
      ansible.builtin.command:
        cmd: >-
          zk2kraft hand-over --to {{ kafka_new_release }} --wait 300 --data-dir {{ kafka_controller_dir }}
          --broker-client-config /etc/zk2kraft/{{ node_id }}.properties
        removes: "{{ kafka_controller_dir }}/before-hand-over"
      changed_when: false

- name: Make the report, and remove zk2kraft
  hosts: controllers
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - name: All controllers have come this far
      ansible.builtin.assert:
        that: ansible_play_hosts | length == groups.controllers | length
        fail_msg: run `zk2kraft hand-over --left-behind` on the machine that failed, then this playbook again

    # A controller that never was the leader has none.
    - name: Read the audit logs
      ansible.builtin.command: find {{ kafka_controller_dir }} -name audit.jsonl -exec cat {} +
      register: audit
      changed_when: false

    - name: Make the report
      ansible.builtin.command:
        cmd: zk2kraft report --name {{ cluster_name | quote }} --data-dir {{ kafka_controller_dir }} --audit-log /dev/stdin --to -
        stdin: "{{ groups.controllers | map('extract', hostvars, ['audit', 'stdout']) | join('\n') }}"
        removes: "{{ kafka_controller_dir }}/before-hand-over"
      register: report
      run_once: true

    - name: Keep it beside the inventory
      ansible.builtin.copy: {content: "{{ report.stdout }}", dest: "{{ inventory_dir }}/report.html", mode: "0600"}
      delegate_to: localhost
      become: false
      run_once: true
      when: report is changed

    - name: Remove zk2kraft's files
      ansible.builtin.file: {path: "{{ item }}", state: absent}
      loop:
        - "{{ kafka_controller_dir }}/before-hand-over"
        - "{{ kafka_controller_dir }}/rolled-back"
        - /etc/zk2kraft/{{ node_id }}.properties
        - /var/cache/zk2kraft.deb

    # This fails if the machine also has a controller of another cluster, which still needs the package.
    - name: Remove its folder
      ansible.builtin.command: {cmd: rmdir /var/lib/zk2kraft, removes: /var/lib/zk2kraft}

    - name: Remove its package
      ansible.builtin.apt: {name: zk2kraft, state: absent, purge: true}

    - name: Remove its user
      ansible.builtin.user: {name: zk2kraft, state: absent}
