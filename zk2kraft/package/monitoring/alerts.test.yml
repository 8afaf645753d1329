# promtool test rules alerts.test.yml
#
# One sample a minute. `ALERTS` has a sample whenever an alert fires, so one look back covers a whole story.

rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: a migration without trouble, from the first controller to the hand-over, is quiet
    interval: 1m
    input_series:
      # Ten minutes alone, an hour until the takeover, two hours of restarts, half an hour until the hand-over. The third
      # controller dies shortly before the end.
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: _x10 1x59 3x119 2x29 stale
      - series: zk2kraft_metadata_type{job="kafka", instance="two"}
        values: _x10 1x59 3x119 2x29 stale
      - series: zk2kraft_metadata_type{job="kafka", instance="three"}
        values: _x10 1x59 3x110 stale
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x219 stale
      # Before the takeover none of them is the active controller.
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 0x70 1x148 stale
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="two"}
        values: 0x219 stale
      # The controllers wait for `takeover`, then one broker after another is away for eight minutes.
      - series: zk2kraft_waiting_seconds{job="kafka", instance="one"}
        values: 0x9 0+60x59 0x149 stale
      - series: zk2kraft_unserved_brokers{job="kafka", instance="one"}
        values: 0x69 3 0x148 stale
      - series: zk2kraft_broker_fenced{job="kafka", instance="one", broker="1"}
        values: _x90 1x7 stale
      - series: zk2kraft_broker_fenced{job="kafka", instance="one", broker="2"}
        values: _x99 1x7 stale
      - series: zk2kraft_broker_fenced{job="kafka", instance="one", broker="3"}
        values: _x108 1x7 stale
      # A timer runs `status`.
      - series: zk2kraft_clients_harmed{job="kafka", instance="one"}
        values: 0x219 stale
      - series: zk2kraft_clients_harmed_age_seconds{job="kafka", instance="one"}
        values: 150x219 stale
      - series: zk2kraft_rollback_would_work{job="kafka", instance="one"}
        values: _x71 1x118 stale
      - series: zk2kraft_rollback_would_work_age_seconds{job="kafka", instance="one"}
        values: _x71 150x118 stale
      # Before the takeover a controller is started late, and another cluster in the same Prometheus has its own trouble.
      - series: zk2kraft_controller_silent_seconds{job="kafka", instance="one", controller="3002"}
        values: 0+60x29 0x189 stale
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{job="other", instance="broker"}
        values: 7x400
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="other", instance="broker"}
        values: 0x400
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[6h])
        eval_time: 6h

  - name: the end of a trial is quiet
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 1x9 3x2 stale
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x12 stale
      - series: zk2kraft_trial{job="kafka", instance="one"}
        values: 0x9 1x2 stale
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 0x9 1x2 stale
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[3h])
        eval_time: 3h

  - name: no active controller, and then no controller at all, is one alert, which lasts an hour
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 3x9 stale
      - series: zk2kraft_metadata_type{job="kafka", instance="two"}
        values: 3x19 stale
      - series: zk2kraft_driver_state{job="kafka", instance="two"}
        values: 1x19 stale
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 1x9 stale
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="two"}
        values: 0x19 stale
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m30s
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples: &no_active_controller
          - labels: >-
              ALERTS{alertname="Zk2kraftNoActiveController", alertstate="firing", job="kafka", severity="critical"}
            value: 1
      - expr: min_over_time(count(ALERTS{alertstate="firing"})[1h:15s])
        eval_time: 75m
        exp_samples: [{value: 1}]
      - expr: ALERTS{alertstate="firing"}
        eval_time: 75m
        exp_samples: *no_active_controller
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2h

  - name: without an active controller after the finalization
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 2x20
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 0x20
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples: *no_active_controller

  - name: everything else that can go wrong
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 3x60
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x60
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 1x60
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{job="kafka", instance="one"}
        values: 0x9 5x50
      - series: zk2kraft_unserved_brokers{job="kafka", instance="one"}
        values: 0x9 1x50
      - series: kafka_controller_controllerstats_uncleanleaderelections_total{job="kafka", instance="one"}
        values: 0x9 2x50
      - series: zk2kraft_changes_held_back{job="kafka", instance="one"}
        values: 0x9 1x50
      - series: kafka_controller_kafkacontroller_zkwritebehindlag{job="kafka", instance="one"}
        values: 10000x9 10001x50
      - series: zk2kraft_waiting_seconds{job="kafka", instance="one"}
        values: 0x9 0+60x50
      - series: zk2kraft_controller_silent_seconds{job="kafka", instance="one", controller="3002"}
        values: 0x9 0+60x50
      - series: zk2kraft_broker_fenced{job="kafka", instance="one", broker="7"}
        values: _x10 1x50
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
      - expr: sort_desc(count by (alertname, severity) (ALERTS{alertstate="firing"}))
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="Zk2kraftPartitionsOffline", severity="critical"}', value: 1}
          - {labels: '{alertname="Zk2kraftBrokerCutOff", severity="critical"}', value: 1}
          - {labels: '{alertname="Zk2kraftUncleanElection", severity="critical"}', value: 1}
          - {labels: '{alertname="Zk2kraftChangesWait", severity="critical"}', value: 1}
          - {labels: '{alertname="Zk2kraftZooKeeperBehind", severity="warning"}', value: 1}
          - {labels: '{alertname="Zk2kraftMigrationWaits", severity="warning"}', value: 1}
          - {labels: '{alertname="Zk2kraftControllerSilent", severity="warning"}', value: 1}
      - expr: ALERTS{alertstate="firing", alertname="Zk2kraftBrokerAway"}
        eval_time: 26m
        exp_samples:
          - labels: >-
              ALERTS{alertname="Zk2kraftBrokerAway", alertstate="firing", broker="7", job="kafka", severity="warning"}
            value: 1

  - name: harm fires at once, and a failed trial after ten minutes and only until the finalization
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 3x179 2x60
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x240
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 1x240
      - series: zk2kraft_clients_harmed{job="kafka", instance="one"}
        values: 0x9 1x230
      - series: zk2kraft_clients_harmed_age_seconds{job="kafka", instance="one"}
        values: 150x240
      - series: zk2kraft_rollback_would_work{job="kafka", instance="one"}
        values: 1x9 0x230
      - series: zk2kraft_rollback_would_work_age_seconds{job="kafka", instance="one"}
        values: 150x240
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="Zk2kraftClientsHarmed"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="Zk2kraftClientsHarmed"}', value: 1}
          - {labels: '{alertname="Zk2kraftRollbackWouldFail"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 181m
        exp_samples:
          - {labels: '{alertname="Zk2kraftClientsHarmed"}', value: 1}

  - name: the old answers of a controller that is cut off are ignored
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 3x179 2x60
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x240
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 1x240
      - series: zk2kraft_clients_harmed{job="kafka", instance="one"}
        values: 0x240
      - series: zk2kraft_clients_harmed_age_seconds{job="kafka", instance="one"}
        values: 150x240
      - series: zk2kraft_rollback_would_work{job="kafka", instance="one"}
        values: 1x240
      - series: zk2kraft_rollback_would_work_age_seconds{job="kafka", instance="one"}
        values: 150x240
      - series: zk2kraft_metadata_type{job="kafka", instance="two"}
        values: 3x240
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="two"}
        values: 0x240
      - series: zk2kraft_clients_harmed{job="kafka", instance="two"}
        values: 1x240
      - series: zk2kraft_clients_harmed_age_seconds{job="kafka", instance="two"}
        values: 0+60x240
      - series: zk2kraft_rollback_would_work{job="kafka", instance="two"}
        values: 0x240
      - series: zk2kraft_rollback_would_work_age_seconds{job="kafka", instance="two"}
        values: 0+60x240
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[4h])
        eval_time: 4h

  - name: answers that were never given fire from an hour after the takeover until the finalization
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 3x179 2x60
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x240
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 1x240
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 59m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="Zk2kraftClientsUnwatched"}', value: 1}
          - {labels: '{alertname="Zk2kraftRollbackUntried"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 181m

  - name: each answer grows old by itself
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 3x179 2x60
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x240
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 1x240
      - series: zk2kraft_clients_harmed{job="kafka", instance="one"}
        values: 0x240
      - series: zk2kraft_clients_harmed_age_seconds{job="kafka", instance="one"}
        values: 0x59 0+60x180
      - series: zk2kraft_rollback_would_work{job="kafka", instance="one"}
        values: 1x240
      - series: zk2kraft_rollback_would_work_age_seconds{job="kafka", instance="one"}
        values: 0x29 0+60x210
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 89m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 92m
        exp_samples:
          - {labels: '{alertname="Zk2kraftRollbackUntried"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 122m
        exp_samples:
          - {labels: '{alertname="Zk2kraftClientsUnwatched"}', value: 1}
          - {labels: '{alertname="Zk2kraftRollbackUntried"}', value: 1}

  - name: a rolling restart that takes hours needs no answers
    interval: 1m
    input_series:
      - series: zk2kraft_metadata_type{job="kafka", instance="one"}
        values: 3x179 2x60
      - series: zk2kraft_driver_state{job="kafka", instance="one"}
        values: 1x240
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="one"}
        values: 1x240
      - series: kafka_controller_kafkacontroller_migratingzkbrokercount{job="kafka", instance="one"}
        values: 3x39 2x39 1x160
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 135m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 145m
        exp_samples:
          - {labels: '{alertname="Zk2kraftClientsUnwatched"}', value: 1}
          - {labels: '{alertname="Zk2kraftRollbackUntried"}', value: 1}
