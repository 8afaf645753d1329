# The configuration file has no id if ZooKeeper has generated it.
- name: Read the broker's id
  ansible.builtin.command: sed -n -e s/^node.id=//p -e s/^broker.id=//p {{ kafka_log_dir }}/meta.properties
  register: id
  failed_when: not id.stdout.isdigit()
  changed_when: false
