# Input of promtool test rules. Each test counts the alerts of one name that fire.
rule_files: [../../../../monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: an unclean election before the first scrape after 20 minutes of outage
    interval: 1m
    input_series:
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="j",instance="a"}', values: 0x9 _x20 1x40}
    promql_expr_test:
      - {expr: &unclean 'count(ALERTS{alertname="OttlaUncleanElection"})', eval_time: 9m, exp_samples: []}
      - {expr: *unclean, eval_time: 31m, exp_samples: &one [{labels: "{}", value: 1}]}
      - {expr: *unclean, eval_time: 50m, exp_samples: []}

  - name: a backup that stops after ten minutes, and has found a gap
    interval: 1m
    input_series:
      - {series: 'ottla_backup_restorable_timestamp_seconds{job="j",instance="a"}', values: 0+60x10 stale}
      - {series: 'ottla_backup_interval_seconds{job="j",instance="a"}', values: 10x10 stale}
      - {series: 'ottla_backup_missed_timestamp_seconds{job="j",instance="a"}', values: -3600x4 300x5 stale}
    promql_expr_test:
      - {expr: &gap 'count(ALERTS{alertname="OttlaBackupGap"})', eval_time: 4m, exp_samples: []}
      - {expr: *gap, eval_time: 6m, exp_samples: *one}
      - {expr: &old 'count(ALERTS{alertname="OttlaBackupOld",alertstate="firing"})', eval_time: 25m, exp_samples: []}
      - {expr: *old, eval_time: 40m, exp_samples: *one}

  - name: an unclean election under a new instance label
    interval: 1m
    input_series:
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="j",instance="a"}', values: 0x19 stale}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="j",instance="b"}', values: _x20 1x40}
    promql_expr_test:
      - {expr: *unclean, eval_time: 21m, exp_samples: *one}
      - {expr: *unclean, eval_time: 40m, exp_samples: []}

  - name: a second unclean election right after a quick restart
    interval: 1m
    input_series:
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="j",instance="a"}', values: 0 1x70}
      - {series: 'process_start_time_seconds{job="j",instance="a"}', values: 0x39 2390x31}
    promql_expr_test:
      - {expr: *unclean, eval_time: 2m, exp_samples: *one}
      - {expr: *unclean, eval_time: 39m, exp_samples: []}
      - {expr: *unclean, eval_time: 41m, exp_samples: *one}
      - {expr: *unclean, eval_time: 60m, exp_samples: []}

  - name: a read error and a doubted log start before the first scrape
    interval: 1m
    input_series:
      - {series: 'ottla_log_read_errors_total{job="j",instance="a"}', values: _x5 1x90}
      - {series: 'ottla_conditions{job="j",instance="a",kind="doubted_log_start"}', values: _x5 0x90}
      - {series: 'ottla_conditions_raised_total{job="j",instance="a",kind="doubted_log_start"}', values: _x5 1x90}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="OttlaLogReadErrors"})', eval_time: 6m, exp_samples: *one}
      - {expr: 'count(ALERTS{alertname="OttlaDoubtedLogStart"})', eval_time: 6m, exp_samples: *one}
      - {expr: count(ALERTS), eval_time: 70m, exp_samples: []}

  - name: a mirror that falls behind on two brokers, and stops on one
    interval: 1m
    input_series:
      - {series: 'ottla_mirror_lag_seconds{job="j",instance="a",mirror="m"}', values: 0+60x30 0x10}
      - {series: 'ottla_mirror_lag_seconds{job="j",instance="b",mirror="m"}', values: 0+50x30 0x10}
      - {series: 'ottla_conditions{job="j",instance="a",kind="mirror_stopped"}', values: 0x19 1x10 0x10}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname=~"OttlaMirror.*",alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - {expr: 'count(ALERTS{alertname="OttlaMirrorLagging",alertstate="firing"})', eval_time: 25m, exp_samples: *one}
      - {expr: 'count(ALERTS{alertname="OttlaMirrorStopped",alertstate="firing"})', eval_time: 25m, exp_samples: *one}
      - {expr: count(ALERTS), eval_time: 35m, exp_samples: []}

  - name: group offsets of a mirror that grow old on one broker, and are briefly late on another
    interval: 1m
    input_series:
      - {series: 'ottla_mirror_group_offsets_age_seconds{job="j",instance="a",mirror="m"}', values: 5x19 90x14 5x10}
      - {series: 'ottla_mirror_group_offsets_age_seconds{job="j",instance="b",mirror="m"}', values: 90x4 5x40}
    promql_expr_test:
      - {expr: &old 'count(ALERTS{alertname="OttlaMirrorOffsetsOld",alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - {expr: *old, eval_time: 32m, exp_samples: *one}
      - {expr: *old, eval_time: 40m, exp_samples: []}

  - name: a lag without a record to read is no stall
    interval: 1m
    input_series:
      - {series: 'kafka_consumergroup_lag{job="j",instance="a",consumergroup="g",topic="t",partition="0"}', values: 1x30 2x30}
      - {series: 'kafka_consumergroup_current_offset{job="j",instance="a",consumergroup="g",topic="t",partition="0"}', values: 5x61}
      - {series: 'ottla_consumergroup_caught_up{job="j",instance="a",consumergroup="g",topic="t",partition="0"}', values: _ 1x29 stale}
    promql_expr_test:
      - {expr: &stalled 'count(ALERTS{alertname="OttlaConsumerStalled",alertstate="firing"})', eval_time: 30m, exp_samples: []}
      - {expr: *stalled, eval_time: 50m, exp_samples: *one}

  - name: a tenth of the writes fail, after a short burst that a leader change caused
    interval: 1m
    input_series:
      - {series: 'kafka_network_requestmetrics_errors_total{job="j",instance="a",request="Produce",error="NONE"}', values: 0+900x60}
      - {series: 'kafka_network_requestmetrics_errors_total{job="j",instance="a",request="Produce",error="NOT_LEADER_OR_FOLLOWER"}', values: 0x4 5000x55}
      - {series: 'kafka_network_requestmetrics_errors_total{job="j",instance="a",request="Produce",error="MESSAGE_TOO_LARGE"}', values: _x30 0+100x30}
      - {series: 'kafka_network_requestmetrics_errors_total{job="acks0",instance="b",request="Produce",error="MESSAGE_TOO_LARGE"}', values: 0+2x60}
      - {series: 'kafka_network_requestmetrics_requests_total{job="acks0",instance="b",request="Produce"}', values: 0+10000x60}
      - {series: 'kafka_network_requestmetrics_remotetimems{job="j",instance="a",request="Produce",quantile="0.99"}', values: 5x30 2000x30}
    promql_expr_test:
      - {expr: &failing 'count(ALERTS{alertname="OttlaRequestErrors",alertstate="firing"})', eval_time: 16m, exp_samples: []}
      - {expr: *failing, eval_time: 50m, exp_samples: *one}
      - {expr: &slow 'count(ALERTS{alertname="OttlaSlowProduce",alertstate="firing"})', eval_time: 35m, exp_samples: []}
      - {expr: *slow, eval_time: 50m, exp_samples: *one}

  - name: a queue's first dropped job, which creates the counter, and a later one
    interval: 1m
    input_series:
      - {series: 'ottla_share_dropped_jobs_total{job="j",instance="a",consumergroup="g",topic="t",partition="0"}', values: _x20 1x39 2x40}
    promql_expr_test:
      - {expr: &dropped 'count(ALERTS{alertname="OttlaJobsDropped"})', eval_time: 19m, exp_samples: []}
      - {expr: *dropped, eval_time: 21m, exp_samples: *one}
      - {expr: *dropped, eval_time: 50m, exp_samples: []}
      - {expr: *dropped, eval_time: 61m, exp_samples: *one}
      - {expr: *dropped, eval_time: 90m, exp_samples: []}

  - name: jobs that retention takes, and letters that wait for one minute and for ten
    interval: 1m
    input_series:
      - {series: 'ottla_share_expired_jobs{job="j",instance="a",consumergroup="g",topic="t",partition="0"}', values: 0x9 5x9 0x9}
      - {series: 'ottla_conditions{job="j",instance="a",kind="dead_letters_waiting"}', values: 0 1 0x7 1x9 0x9}
    promql_expr_test:
      - {expr: &expired 'count(ALERTS{alertname="OttlaJobsExpired",alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: *expired, eval_time: 12m, exp_samples: *one}
      - {expr: *expired, eval_time: 21m, exp_samples: []}
      - {expr: &letters 'count(ALERTS{alertname="OttlaDeadLettersWaiting",alertstate="firing"})', eval_time: 3m, exp_samples: []}
      - {expr: *letters, eval_time: 13m, exp_samples: *one}
      - {expr: *letters, eval_time: 21m, exp_samples: []}
