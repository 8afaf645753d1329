# Takes the cluster whose zk2kraft.toml is beside this file to a goal. docs/guides/ansible.md explains it.
#
#   ansible-playbook -i inventory playbook.yml                     as far as the last broker; can be undone
#   ansible-playbook -i inventory playbook.yml -e goal=rollback    back to ZooKeeper
#   ansible-playbook -i inventory playbook.yml -e goal=clean-up    past the point of no return, without a question
#   ansible-playbook -i inventory playbook.yml -e goal=finish      raises Kafka's features too, so there is no way back to 3.9
- name: Move the cluster
  hosts: localhost
  gather_facts: false
  vars:
    # `rollback`, or any stage of `zk2kraft migrate --until`.
    goal: brokers
    # More flags, such as --brokers 1.
    flags: ""
    command: "zk2kraft {{ 'rollback' if goal == 'rollback' else 'migrate --until ' ~ goal }} --yes --json {{ flags }}"
  tasks:
    - name: Run zk2kraft, and take its steps, until it has none
      ansible.builtin.include_tasks: round.yml
      # The loop ends as soon as the goal is reached. This is only its upper bound.
      loop: "{{ range(20 + 3 * groups['all'] | length) | list }}"
      loop_control: {loop_var: round}

    - name: Give up
      ansible.builtin.fail:
        msg: zk2kraft still has steps to do. Run the playbook again.
