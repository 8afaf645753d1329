- name: Change a machine
  delegate_to: "{{ host }}"
  become: true
  block:
    - name: Create a user
      ansible.builtin.user: {name: "{{ step.name }}", system: true, create_home: false, shell: /usr/sbin/nologin}
      when: step.action == 'create-user'

    - name: Create a folder
      ansible.builtin.file: {path: "{{ step.path }}", state: directory, owner: "{{ step.owner }}", mode: "0{{ step.mode }}"}
      when: step.action == 'create-folder'

    - name: Copy a file
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/{{ step.source }}"
        dest: "{{ step.path }}"
        owner: "{{ step.owner }}"
        group: "{{ step.group or omit }}"
        mode: "0{{ step.mode }}"
      # The files contain passwords.
      diff: false
      when: step.action == 'copy'

    - name: Delete a file or a folder
      ansible.builtin.file: {path: "{{ step.path }}", state: absent}
      when: step.action == 'remove'

    - name: Run a command
      ansible.builtin.shell: {cmd: "{{ step.command }}"}
      when: step.action == 'run'
