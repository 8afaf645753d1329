- name: Wait until every broker runs, and every replica is in sync
  ansible.builtin.command: zk2kraft next --despite-partitions --despite-listeners {{ zk2kraft_controllers }}
  delegate_to: localhost
  become: false
  register: calm
  until: calm.rc == 0
  retries: "{{ kafka_back_within | int // 10 }}"
  delay: 10
  changed_when: false
