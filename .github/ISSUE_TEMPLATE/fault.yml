name: Something went wrong
description: A command failed, a migration is stuck, or the cluster behaves differently than before.
body:
  - type: markdown
    attributes:
      value: |
        If your cluster is half-way, look for the message in `docs/guides/troubleshooting.md` first.

        zk2kraft prints no passwords, but its output names your hosts, topics and users. Replace what you can't publish.
        Never attach the folder `secrets`, a broker's configuration file, or a backup of ZooKeeper.
  - type: textarea
    id: story
    attributes:
      label: What happened?
      description: The command that you typed, what it printed, and what you expected.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: The output of `zk2kraft --version`
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: The output of `zk2kraft status --json`
      description: Run it in the folder with zk2kraft.toml. If `init` has not succeeded yet, say so.
      render: json
    validations:
      required: true
  - type: textarea
    id: cluster
    attributes:
      label: Your cluster
      description: The releases of Kafka and ZooKeeper, the number of brokers, how clients log in, and how the brokers are started.
      placeholder: Kafka 3.4.1, ZooKeeper 3.6, six brokers, SCRAM over TLS, systemd units from an Ansible role
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: The lines around the fault, from the active controller and from a broker that is affected.
      render: text
