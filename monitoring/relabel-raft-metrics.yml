# Gives the quorum's metrics the names that Canonical's Kafka dashboard queries, such as
# raft_metrics_current_leader. Paste it into the scrape job that this dashboard reads.
metric_relabel_configs:
  - source_labels: [__name__]
    regex: kafka_server_raftmetrics_current_state
    target_label: __name__
    replacement: kafka_server_raft_metrics_current_state_info
  - source_labels: [__name__]
    regex: kafka_server_raftmetrics_(.+)
    target_label: __name__
    replacement: kafka_server_raft_metrics_${1}
  - source_labels: [__name__]
    regex: kafka_server_raftchannelmetrics_(.+)
    target_label: __name__
    replacement: kafka_server_raft_channel_metrics_${1}
  - {regex: current_state, action: labelmap, replacement: state}
  - {regex: current_state, action: labeldrop}
