# A team's own role for its brokers: one template for all, and a restart of one at a time. The scenario takes the template and the unit
# from the first broker.
- hosts: all
  serial: "{{ 1 if restart | default(true) | bool else '100%' }}"
  gather_facts: false
  any_errors_fatal: true
  vars_files: [vars.yml]
  tasks:
    - user: {name: kafka, system: true, create_home: false}
    - file: {path: "{{ item }}", state: directory, owner: kafka}
      loop: [/var/lib/kafka, /var/log/kafka]
    - file: {path: "{{ settings_file | dirname }}", state: directory}
    - copy: {src: "{{ item.0 }}", dest: "{{ item.1 }}", mode: "644"}
      loop: "{{ files }}"
      notify: restart
    - template: {src: server.properties.j2, dest: "{{ settings_file }}", owner: kafka, mode: "600"}
      notify: restart
    - systemd: {name: kafka, enabled: true, daemon_reload: true}
  handlers:
    - listen: restart
      when: restart | default(true) | bool
      shell: systemctl restart kafka && timeout 180 bash -c 'until true </dev/tcp/localhost/9094; do sleep 1; done 2>/dev/null' && sleep 5
