# Prometheus alert rules for Ottla. They expect one scrape job for each cluster.
groups:
  - name: ottla
    rules:
      - alert: OttlaNodeDown
        expr: up == 0 and on (job) last_over_time(ottla_throttled_total[1d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond to scrapes."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlanodedown

      - alert: OttlaNoActiveController
        expr: (sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) or 0 * sum by (job) (last_over_time(ottla_throttled_total[1h]))) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} active controllers. Run ottla explain quorum."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlanoactivecontroller

      - alert: OttlaFrequentElections
        expr: max by (job) (changes(kafka_server_raftmetrics_current_epoch[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "The quorum of {{ $labels.job }} changed its epoch {{ $value }} times in 15 minutes."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlafrequentelections

      - alert: OttlaBrokerFenced
        expr: kafka_controller_kafkacontroller_fencedbrokercount > 0 and kafka_controller_kafkacontroller_activecontrollercount == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} fenced brokers. Run ottla explain broker."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabrokerfenced

      - alert: OttlaOfflinePartitions
        expr: kafka_controller_kafkacontroller_offlinepartitionscount > 0 and kafka_controller_kafkacontroller_activecontrollercount == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have no leader."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaofflinepartitions

      - alert: OttlaUnderMinISR
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} refuse writes with acks=all."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaunderminisr

      - alert: OttlaUnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} lack replicas in their ISR."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaunderreplicated

      # increase() misses an event before a process's first scrape. The second term covers a series that is
      # new or has had a gap, and the third a restart after which the counter has its old value.
      - alert: OttlaUncleanElection
        expr: >-
          increase(kafka_controller_controllerstats_uncleanleaderelections_total[15m]) > 0
          or (kafka_controller_controllerstats_uncleanleaderelections_total > 0 unless kafka_controller_controllerstats_uncleanleaderelections_total offset 15m)
          or (kafka_controller_controllerstats_uncleanleaderelections_total > 0 and on (job, instance) time() - process_start_time_seconds < 900)
        labels: {severity: critical}
        annotations:
          summary: "An unclean election in {{ $labels.job }} may have lost committed records."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlauncleanelection

      - alert: OttlaLogDirectoryOffline
        expr: kafka_log_logmanager_logdirectoryoffline == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.logDirectory }} on {{ $labels.instance }} is offline."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlalogdirectoryoffline

      - alert: OttlaDiskAlmostFull
        expr: ottla_log_directory_usable_bytes / ottla_log_directory_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.logDirectory }} on {{ $labels.instance }} has less than 10% free space."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottladiskalmostfull

      - alert: OttlaCompactionFailed
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot compact {{ $value }} logs."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlacompactionfailed

      - alert: OttlaCoordinatorUnavailable
        expr: ottla_coordinator_partitions{state!="active"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Partitions of the {{ $labels.coordinator }} coordinator on {{ $labels.instance }} are {{ $labels.state }}."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlacoordinatorunavailable

      # A success with acks=0 has no result, so the divisor is the larger of the requests and the results.
      - alert: OttlaRequestErrors
        expr: >-
          sum by (job, request, error) (rate(kafka_network_requestmetrics_errors_total{request=~"Produce|Fetch|OffsetCommit",error!="NONE"}[5m]))
          / ignoring (error) group_left () (
          sum by (job, request) (rate(kafka_network_requestmetrics_requests_total[5m]))
          > sum by (job, request) (rate(kafka_network_requestmetrics_errors_total[5m]))
          or sum by (job, request) (rate(kafka_network_requestmetrics_errors_total[5m]))
          ) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the results of {{ $labels.request }} in {{ $labels.job }} are {{ $labels.error }}."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlarequesterrors

      - alert: OttlaSlowProduce
        expr: >-
          kafka_network_requestmetrics_localtimems{request="Produce",quantile="0.99"} > 1000
          or kafka_network_requestmetrics_remotetimems{request="Produce",quantile="0.99"} > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A phase of Produce requests on {{ $labels.instance }} takes {{ $value }} ms at the 99th percentile."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaslowproduce

      - alert: OttlaTransactionStuck
        expr: ottla_oldest_open_transaction_seconds > 1200
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for more than 20 minutes."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlatransactionstuck

      - alert: OttlaConsumerStalled
        expr: >-
          sum by (job, consumergroup, topic) (kafka_consumergroup_lag > 0 and changes(kafka_consumergroup_current_offset[10m]) == 0
          unless ottla_consumergroup_caught_up)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumergroup }} has a lag on {{ $labels.topic }} and does not advance."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaconsumerstalled

      - alert: OttlaJobsDropped
        expr: >-
          sum by (job, consumergroup, topic) (increase(ottla_share_dropped_jobs_total[15m]) > 0
          or (ottla_share_dropped_jobs_total > 0 unless ottla_share_dropped_jobs_total offset 15m))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumergroup }} has given up jobs of {{ $labels.topic }}."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlajobsdropped

      - alert: OttlaJobsExpired
        expr: >-
          sum by (job, consumergroup, topic) (ottla_share_expired_jobs) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Jobs of {{ $labels.topic }} were deleted before {{ $labels.consumergroup }} had finished them."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlajobsexpired

      - alert: OttlaConsumerLagUnreported
        expr: ottla_live_groups_without_lag_metrics > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports no lag for {{ $value }} groups that are in use."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaconsumerlagunreported

      - alert: OttlaCertificateExpires
        expr: ottla_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires within 14 days."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlacertificateexpires

      - alert: OttlaUnsupportedSetting
        expr: ottla_ignored_settings{status="unsupported"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.key }} has no effect on {{ $labels.instance }}."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaunsupportedsetting

      - alert: OttlaClientStateNearLimit
        expr: >-
          ottla_client_state_bytes > 0.8 * ottla_client_state_limit_bytes
          or ottla_client_state_failover_bytes > 0.8 * ottla_client_state_failover_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "State of {{ $labels.state }} on {{ $labels.instance }} is near the limit at which new clients are refused, or would be after a failover."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaclientstatenearlimit

      - alert: OttlaLogReadErrors
        expr: >-
          increase(ottla_log_read_errors_total[10m]) > 0
          or (ottla_log_read_errors_total > 0 unless ottla_log_read_errors_total offset 10m)
          or (ottla_log_read_errors_total > 0 and on (job, instance) time() - process_start_time_seconds < 600)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read a log. Its log output names the partition and the file."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlalogreaderrors

  # `ottla explain problems` and the console's Problems page give the details of each condition.
  - name: ottla-self-healing
    rules:
      - alert: OttlaAwaitingReplicas
        expr: ottla_conditions{kind="awaiting_replicas"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Partitions have no leader while the controller waits for missing replicas."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaawaitingreplicas

      - alert: OttlaDamagedReplica
        expr: ottla_conditions{kind="damaged_replica"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged records that it could not repair yet."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottladamagedreplica

      - alert: OttlaDamagedJournal
        expr: ottla_conditions{kind="damaged_journal"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not replay a journal in full, and may have lost acknowledged records."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottladamagedjournal

      - alert: OttlaJournalFull
        expr: ottla_conditions{kind="journal_full"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a journal that keeps running full, so its writes are slow."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlajournalfull

      - alert: OttlaRecopyingReplica
        expr: ottla_conditions{kind="recopying_replica"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is still copying a compacted log again."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlarecopyingreplica

      - alert: OttlaTombstonesHeld
        expr: ottla_conditions{kind="tombstones_held"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps tombstones for a replica that is behind."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlatombstonesheld

      # The condition is raised at a start, and can end before the first scrape.
      - alert: OttlaDoubtedLogStart
        expr: >-
          max_over_time(ottla_conditions{kind="doubted_log_start"}[1h]) > 0
          or (ottla_conditions_raised_total{kind="doubted_log_start"} > 0 unless ottla_conditions_raised_total{kind="doubted_log_start"} offset 1h)
          or (ottla_conditions_raised_total{kind="doubted_log_start"} > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has ignored a checkpointed log start offset that was too high."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottladoubtedlogstart

      - alert: OttlaSegmentsSetAside
        expr: ottla_conditions{kind="segments_set_aside"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps records that a crash has cut off its logs."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlasegmentssetaside

      - alert: OttlaTruncatedRecords
        expr: ottla_conditions{kind="truncated_records"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has set aside records that a leader had lost, and that may have been committed."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlatruncatedrecords

      - alert: OttlaTruncationBlocked
        expr: ottla_conditions{kind="truncation_blocked"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A replica on {{ $labels.instance }} stays out of sync, because it cannot set records aside."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlatruncationblocked

      - alert: OttlaClockDisagrees
        expr: ottla_conditions{kind="clock_disagrees"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} disagrees with the cluster's, so deletion by age is suspended."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaclockdisagrees

      - alert: OttlaDiskFull
        expr: ottla_conditions{kind="disk_full"} > 0
        labels: {severity: critical}
        annotations:
          summary: "A log directory of {{ $labels.instance }} is full, so it refuses producers."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottladiskfull

      - alert: OttlaReadsWaiting
        expr: ottla_conditions{kind="reads_waiting"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Consumers of {{ $labels.instance }} wait for a stalled or overloaded disk."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlareadswaiting

      - alert: OttlaDiskStalled
        expr: ottla_conditions{kind="disk_stalled"} > 0
        labels: {severity: critical}
        annotations:
          summary: "A log directory of {{ $labels.instance }} hangs or is very slow."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottladiskstalled

      - alert: OttlaBrokerDemoted
        expr: ottla_conditions{kind="broker_demoted"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports that a sick broker has lost its partitions to others."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabrokerdemoted

      - alert: OttlaHandoverBlocked
        expr: ottla_conditions{kind="handover_blocked"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports that a sick broker keeps partitions, because a handover could lose records."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlahandoverblocked

      - alert: OttlaBrokerReplaced
        expr: ottla_conditions{kind="broker_replaced"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has outdated metadata, and has stopped serving partitions."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabrokerreplaced

      - alert: OttlaControllerUnreachable
        expr: ottla_conditions{kind="controller_unreachable"} > 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the active controller."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlacontrollerunreachable

      - alert: OttlaUnsafeSetting
        expr: ottla_conditions{kind="unsafe_setting"} > 0
        labels: {severity: warning}
        annotations:
          summary: "A setting of {{ $labels.instance }} gives less protection than it appears to."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaunsafesetting

      - alert: OttlaSharedAddress
        expr: ottla_conditions{kind="shared_address"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} advertises the same address as another broker."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlasharedaddress

      - alert: OttlaTopicCreationFailing
        expr: ottla_conditions{kind="topic_creation_failing"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Clients of {{ $labels.instance }} wait for a topic that it cannot create."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlatopiccreationfailing

      - alert: OttlaDeadLettersWaiting
        expr: ottla_conditions{kind="dead_letters_waiting"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write the dead letters of a share group."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottladeadletterswaiting

      - alert: OttlaConnectionLimit
        expr: ottla_conditions{kind="connection_limit"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "New connections to {{ $labels.instance }} wait at its connection limit."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaconnectionlimit

      - alert: OttlaClientsRefused
        expr: rate(ottla_refusals_total{reason=~"failed_login|failed_tls|too_many_connections|ILLEGAL_SASL_STATE|TOPIC_AUTHORIZATION_FAILED|GROUP_AUTHORIZATION_FAILED|TRANSACTIONAL_ID_AUTHORIZATION_FAILED|CLUSTER_AUTHORIZATION_FAILED|INVALID_TOPIC_EXCEPTION|INVALID_REQUIRED_ACKS|UNSUPPORTED_COMPRESSION_TYPE|INVALID_TRANSACTION_TIMEOUT|INVALID_SESSION_TIMEOUT|INCONSISTENT_GROUP_PROTOCOL|GROUP_MAX_SIZE_REACHED|UNSUPPORTED_ASSIGNOR|INVALID_REGULAR_EXPRESSION|UNKNOWN_SERVER_ERROR"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing clients with {{ $labels.reason }}."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaclientsrefused

      - alert: OttlaMemoryLimit
        expr: ottla_conditions{kind="memory_limit"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing or disconnecting clients at a memory limit."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlamemorylimit

      - alert: OttlaRemoteMetadataMissing
        expr: ottla_conditions{kind="remote_metadata_missing"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} leads tiered partitions whose remote segments __remote_log_metadata has lost."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaremotemetadatamissing

      - alert: OttlaRemoteMetadataUnusable
        expr: ottla_conditions{kind="remote_metadata_unusable"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} expects another number of partitions in __remote_log_metadata, so its remote reads and uploads wait."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaremotemetadataunusable

      - alert: OttlaRemoteSegmentMissing
        expr: ottla_conditions{kind="remote_segment_missing"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The remote store of {{ $labels.instance }} lacks segments that were uploaded."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaremotesegmentmissing

      - alert: OttlaStrayRemoteSegments
        expr: ottla_conditions{kind="stray_remote_segments"} > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found remote segments of a topic that does not exist."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlastrayremotesegments

      - alert: OttlaRemoteStoreFailing
        expr: ottla_conditions{kind="remote_store_failing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the remote store."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlaremotestorefailing

      - alert: OttlaBalancerPaused
        expr: ottla_conditions{kind="balancer_paused"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports that continuous balancing is on, but cannot run."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabalancerpaused

      - alert: OttlaBalancerBlocked
        expr: ottla_conditions{kind="balancer_blocked"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Continuous balancing cannot restore a replica or relieve a disk."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabalancerblocked

      - alert: OttlaMirrorStopped
        expr: ottla_conditions{kind="mirror_stopped"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped copying partitions of a mirror."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlamirrorstopped

      - alert: OttlaMirrorFailing
        expr: ottla_conditions{kind="mirror_failing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot copy everything from a mirror's source."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlamirrorfailing

      - alert: OttlaMirrorLagging
        expr: max by (job, mirror) (ottla_mirror_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} is more than five minutes behind its source, and a failover would lose that much."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlamirrorlagging

      - alert: OttlaMirrorOffsetsOld
        expr: max by (job, mirror) (ottla_mirror_group_offsets_age_seconds) > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The group offsets of mirror {{ $labels.mirror }} are more than a minute old, and consumers would repeat that much after a failover."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlamirroroffsetsold

      - alert: OttlaMirrorSourceWritten
        expr: ottla_conditions{kind="mirror_source_written"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The old source of a mirror has records that a promoted topic lacks."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlamirrorsourcewritten

      - alert: OttlaStrayLog
        expr: ottla_conditions{kind="stray_log"} > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps logs or damaged files that it no longer serves."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlastraylog

      # A backup that has stopped serves no metrics, so this rule remembers its last ones for a week.
      - alert: OttlaBackupOld
        expr: |
          time() - max by (job) (max_over_time(ottla_backup_restorable_timestamp_seconds[7d]))
            > 900 + 2 * max by (job) (last_over_time(ottla_backup_interval_seconds[7d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.job }} cannot restore every topic to a time in the last 15 minutes."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabackupold

      - alert: OttlaBackupGap
        expr: time() - ottla_backup_missed_timestamp_seconds < 3600
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has deleted records before its backup had them."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabackupgap

      - alert: OttlaBackupLacksGroups
        expr: ottla_backup_stale_groups > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backup of {{ $labels.job }} cannot read the offsets of some groups."
          runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#ottlabackuplacksgroups
