# The only file that you need to change. docs/ansible.md explains the playbooks.
all:
  children:
    # Brokers and clients must reach the controllers by these names.
    controllers:
      hosts:
        one: {node_id: 3000}
        two: {node_id: 3001}
        three: {node_id: 3002}
    # They are restarted in this order.
    brokers:
      hosts:
        broker[1:9]:
  vars:
    cluster_name: payments
    # The Debian package, on the machine that runs Ansible.
    zk2kraft_package: zk2kraft_0.1.0_amd64.deb
    # More lines for the controllers' files, as in docs/crossing.md. If it has passwords, encrypt it with ansible-vault.
    zk2kraft_properties: |
      zookeeper.connect=zk1:2181/kafka
      # The settings that the controllers share with your brokers (docs/settings.md). `preflight` shows the lines.
      min.insync.replicas=2
    # More flags for `next`, for example --despite-partitions if topics with a single replica may pause.
    zk2kraft_next_flags: ""
    # How zk2kraft on the machine that runs Ansible finds the controllers.
    zk2kraft_controllers: "--data-dir {{ groups.controllers | join(',') }}:/var/lib/zk2kraft --reach 'ssh {host} sudo'"

    kafka_inter_broker_listener: PLAINTEXT
    kafka_user: kafka
    kafka_service: kafka
    kafka_config: /etc/kafka/server.properties
    # The first of a broker's log.dirs, or its metadata.log.dir.
    kafka_log_dir: /var/lib/kafka
    # The service starts Kafka through this symbolic link. The new release must be unpacked on all machines.
    kafka_link: /opt/kafka
    kafka_old: /opt/kafka_2.13-3.9.2
    kafka_new: /opt/kafka_2.13-4.4.0
    kafka_new_release: "4.4"
    # How many seconds a broker may take until it is back and in sync.
    kafka_back_within: 1800
    # Apache Kafka's own controllers get this directory, which must not exist yet, and this heap.
    kafka_controller_dir: /var/lib/kafka-controller
    kafka_controller_heap: 3G
