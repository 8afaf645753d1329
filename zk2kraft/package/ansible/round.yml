- name: Run zk2kraft
  ansible.builtin.command: {cmd: "{{ command }}", chdir: "{{ playbook_dir }}"}
  register: run
  # With 6 it asks us to change the machines.
  failed_when: run.rc not in [0, 6]

- name: End if the goal is reached
  ansible.builtin.meta: end_play
  when: run.rc == 0

- name: Stop if the last steps have had no effect
  ansible.builtin.fail:
    msg: "{{ run.stderr_lines }}"
  # The id of a broker's process differs after each restart.
  when: >-
    (run.stdout | from_json).tasks | to_json | regex_replace('/proc/[0-9]+', '')
    == tasks | default([]) | to_json | regex_replace('/proc/[0-9]+', '')

- name: Read the tasks
  ansible.builtin.set_fact:
    tasks: "{{ (run.stdout | from_json).tasks }}"

# Your own tasks go before and after this one, for example to silence an alert for the hosts in `tasks`.
- name: Take the steps, in their order
  ansible.builtin.include_tasks: step.yml
  loop: "{{ tasks | subelements('steps') }}"
  loop_control:
    label: "{{ item.0.host }}: {{ item.0.purpose }}"
  vars:
    host: "{{ item.0.host }}"
    step: "{{ item.1 }}"
