# Prometheus alerts for a migration: docs/reference/monitoring.md. They are quiet until the takeover, and after the hand-over.
#
# The labels `job` and `instance` say which cluster and which controller an alert is about. Run `zk2kraft status` in the
# folder with zk2kraft.toml.

groups:
  - name: zk2kraft
    rules:
      # While a controller answers, it is known whether one is active. If none answers, they have failed, or they have
      # stopped on purpose. Their last metrics reveal a hand-over and a trial, but not a rollback: because of that, the
      # second part only looks back for an hour.
      - alert: Zk2kraftNoActiveController
        expr: |
          group by (job) (zk2kraft_metadata_type > 1)
            unless on (job) kafka_controller_kafkacontroller_activecontrollercount == 1
          or
          group by (job) (last_over_time(zk2kraft_metadata_type[1h]) == 3)
            unless on (job) zk2kraft_driver_state
            unless on (job) last_over_time(zk2kraft_metadata_type[1h]) == 2
            unless on (job) last_over_time(zk2kraft_trial[1h]) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The Kafka cluster has no active controller. Partitions get no new leader if a broker fails.
          description: >-
            Start the controllers that are not running: `systemctl start zk2kraft-ID`. `zk2kraft status`
            lists those that are missing. After a `zk2kraft rollback` this alert is wrong, and ends
            within an hour.

      - alert: Zk2kraftPartitionsOffline
        expr: |
          max by (job) (
            kafka_controller_kafkacontroller_offlinepartitionscount and on (job, instance) zk2kraft_metadata_type > 1
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions without a leader: {{ $value }}. Clients can neither read them nor write to them."
          description: >-
            Don't restart any other broker. Start those that are down:
            {{- range printf "max by (broker) (zk2kraft_broker_fenced{job='%s'})" .Labels.job | query }}
            {{ .Labels.broker }}{{ end }}.
            `zk2kraft status --follow` shows when they are back.

      - alert: Zk2kraftBrokerCutOff
        expr: zk2kraft_unserved_brokers > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Brokers that run but don't work with the new controllers: {{ $value }}. Clients may get errors."
          description: >-
            `zk2kraft status --details` names them, and says what is wrong with each.

      - alert: Zk2kraftUncleanElection
        expr: |
          increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0
            and on (job, instance) zk2kraft_metadata_type
        labels: {severity: critical}
        annotations:
          summary: A replica that was not in sync became the leader of a partition. Messages may be lost.
          description: >-
            With a controller's data directory as DIR,
            `zk2kraft tool dump-log DIR | grep '"leaderRecoveryState":1'` lists the partitions. To prevent more of this,
            remove `unclean.leader.election.enable=true` from the topics and brokers that have it.

      - alert: Zk2kraftChangesWait
        expr: zk2kraft_changes_held_back > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Topics and settings can't be changed, because ZooKeeper is too far behind.
          description: >-
            Check that ZooKeeper is running. `zk2kraft status --details` says how far it
            is behind, and why.

      - alert: Zk2kraftZooKeeperBehind
        expr: kafka_controller_kafkacontroller_zkwritebehindlag > 10000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "ZooKeeper lacks the last {{ $value }} changes. Above 50000 no topic can be changed."
          description: >-
            Pause scripts that change many topics at once. `zk2kraft status --details`
            shows whether ZooKeeper catches up.

      - alert: Zk2kraftMigrationWaits
        expr: zk2kraft_waiting_seconds > 120 and on (job, instance) zk2kraft_metadata_type == 3
        labels: {severity: warning}
        annotations:
          summary: The migration has been waiting for {{ $value | humanizeDuration }}.
          description: "`zk2kraft status --details` says what for, and what to do."

      - alert: Zk2kraftControllerSilent
        expr: |
          max by (job, controller) (
            zk2kraft_controller_silent_seconds and on (job, instance) zk2kraft_metadata_type > 1
          ) > 30
        labels: {severity: warning}
        annotations:
          summary: "Controller {{ $labels.controller }} is silent. If another one fails, the cluster may have none."
          description: >-
            On its machine: `systemctl restart zk2kraft-{{ $labels.controller }}`, then
            `zk2kraft status` in your folder.

      - alert: Zk2kraftBrokerAway
        expr: max by (job, broker) (zk2kraft_broker_fenced and on (job, instance) zk2kraft_metadata_type > 1) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.broker }} has been away for 15 minutes. Don't restart another one."
          description: >-
            Its own log says why it does not start. `zk2kraft status` says what the migration is waiting for.

      # The rules below read what `zk2kraft status` has stored, so run that from a timer. The first two ask only the active
      # controller, because one that is cut off keeps an old answer.
      - alert: Zk2kraftClientsHarmed
        expr: |
          max by (job) (
            zk2kraft_clients_harmed and on (job, instance) kafka_controller_kafkacontroller_activecontrollercount == 1
          ) == 1
        labels: {severity: critical}
        annotations:
          summary: Clients are refused or held up since brokers were migrated.
          description: "`zk2kraft status` names them, and says what to do."

      - alert: Zk2kraftRollbackWouldFail
        expr: |
          min by (job) (
            zk2kraft_rollback_would_work
              and on (job, instance) kafka_controller_kafkacontroller_activecontrollercount == 1
              and on (job, instance) zk2kraft_metadata_type == 3
          ) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The cluster could not go back to ZooKeeper now.
          description: "`zk2kraft status` says why, and what to repair."

      # These two fire if an answer is missing or older than an hour, from an hour after the takeover until `finalize`. There
      # may be no answer during a restart, so they wait until no broker has changed its mode for an hour.
      - alert: Zk2kraftClientsUnwatched
        expr: |
          group by (job) (zk2kraft_metadata_type == 3)
            and on (job) last_over_time(zk2kraft_metadata_type[1h] offset 1h) == 3
            unless on (job) zk2kraft_metadata_type == 2
            unless on (job) zk2kraft_trial == 1
            unless on (job) changes(kafka_controller_kafkacontroller_migratingzkbrokercount[1h]) > 0
            unless on (job) zk2kraft_clients_harmed_age_seconds <= 3600
        labels: {severity: warning}
        annotations:
          summary: For an hour it has not been known whether clients are harmed.
          description: >-
            Check the timer that runs `zk2kraft status`. If it runs, its output says which brokers it could not read.

      - alert: Zk2kraftRollbackUntried
        expr: |
          group by (job) (zk2kraft_metadata_type == 3)
            and on (job) last_over_time(zk2kraft_metadata_type[1h] offset 1h) == 3
            unless on (job) zk2kraft_metadata_type == 2
            unless on (job) zk2kraft_trial == 1
            unless on (job) changes(kafka_controller_kafkacontroller_migratingzkbrokercount[1h]) > 0
            unless on (job) zk2kraft_rollback_would_work_age_seconds <= 3600
        labels: {severity: warning}
        annotations:
          summary: For an hour it has not been known whether a rollback would work.
          description: >-
            Check the timer that runs `zk2kraft status`. If it runs, its output says why that is not known.
