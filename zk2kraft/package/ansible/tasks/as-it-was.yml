# Restarts a broker with its old release and configuration.
- name: Stop the broker
  ansible.builtin.systemd: {name: "{{ kafka_service }}", state: stopped}

- name: Delete its copy of the metadata log
  ansible.builtin.file: {path: "{{ kafka_log_dir }}/__cluster_metadata-0", state: absent}

- name: Switch to the old release
  ansible.builtin.file: {path: "{{ kafka_link }}", src: "{{ kafka_old }}", state: link, follow: false}

- name: Restore the old configuration
  ansible.builtin.command: cp -p {{ kafka_config }}.zookeeper {{ kafka_config }}

- name: Start the broker
  ansible.builtin.systemd: {name: "{{ kafka_service }}", state: started}

- name: Remove the copy, so that the next run passes this broker over
  ansible.builtin.file: {path: "{{ kafka_config }}.zookeeper", state: absent}
