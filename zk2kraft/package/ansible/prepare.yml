# Days before: checks the cluster and starts the controllers. Nothing is written to ZooKeeper.
- name: Look at all machines
  hosts: controllers:brokers
  gather_facts: false
  become: true
  any_errors_fatal: true
  tasks:
    - name: The new release of Kafka runs here, with this Java and as this user
      ansible.builtin.command: runuser -u {{ kafka_user }} -- {{ kafka_new }}/bin/kafka-storage.sh random-uuid
      changed_when: false

    - name: The broker is started through a link to its release
      ansible.builtin.stat: {path: "{{ kafka_link }}"}
      register: link
      failed_when: link.stat.lnk_source | default('') not in [kafka_old, kafka_new]
      when: "'brokers' in group_names"

    - ansible.builtin.import_tasks: tasks/id.yml
      when: "'brokers' in group_names"

- name: Start the controllers
  hosts: controllers
  gather_facts: false
  become: true
  any_errors_fatal: true
  vars:
    voters: "{% for host in groups.controllers %}{{ hostvars[host].node_id }}@{{ host }}:PORT{{ '' if loop.last else ',' }}{% endfor %}"
  tasks:
    - name: Copy the package
      ansible.builtin.copy: {src: "{{ zk2kraft_package }}", dest: /var/cache/zk2kraft.deb, mode: "0644"}

    - name: Install it
      ansible.builtin.apt: {deb: /var/cache/zk2kraft.deb}

    - name: Write the controller's file
      ansible.builtin.copy:
        content: |
          process.roles=controller
          node.id={{ node_id }}
          log.dirs=/var/lib/zk2kraft/{{ node_id }}
          listeners=CONTROLLER://{{ inventory_hostname }}:9093
          controller.quorum.voters={{ voters | replace(':PORT', ':9093') }}
          inter.broker.listener.name={{ kafka_inter_broker_listener }}
          zk2kraft.relay.{{ kafka_inter_broker_listener | lower }}={{ voters | replace(':PORT', ':9092') }}
          zk2kraft.quorum.voters={{ voters | replace(':PORT', ':9090') }}
          zk2kraft.metrics.listener={{ inventory_hostname }}:9404
          {{ zk2kraft_properties }}
        dest: /etc/zk2kraft/{{ node_id }}.properties
        group: zk2kraft
        mode: "0640"
      no_log: true

    # This fails once the migration has begun, so that controllers on which the brokers depend are never restarted below.
    - name: Check the cluster from each controller's machine
      ansible.builtin.command: >-
        zk2kraft preflight --zookeeper-config /etc/zk2kraft/{{ node_id }}.properties
        --node-ids {{ groups.controllers | map('extract', hostvars, 'node_id') | join(',') }}
      register: preflight
      changed_when: false

    - name: Show the findings
      ansible.builtin.debug: {var: preflight.stdout_lines}

    - name: Start the controller
      ansible.builtin.systemd: {name: "zk2kraft@{{ node_id }}", state: restarted, enabled: true, daemon_reload: true}

- name: Check that they are ready
  hosts: localhost
  gather_facts: false
  tasks:
    - name: The brokers can be taken over
      ansible.builtin.command: zk2kraft go --dry-run {{ zk2kraft_controllers }}
      register: ready
      until: ready.rc != 3
      retries: 5
      changed_when: false
