# Gives Ottla's metrics the names that Confluent's jmx-monitoring-stacks and Grafana's kafka-mixin
# query, such as bytesinpersec. Paste it into the scrape job that those dashboards read.
metric_relabel_configs:
  - source_labels: [__name__]
    regex: (kafka_(?:server_brokertopicmetrics|server_replicamanager|server_fetchsessioncache|network_requestmetrics|controller_controllerstats)_.+)_total
    target_label: __name__
    replacement: ${1}persec
  - source_labels: [__name__]
    regex: kafka_server_raftmetrics_(.+)
    target_label: __name__
    replacement: kafka_server_raft_metrics_${1}
  # The series by listener take the names of the node's totals, which are dropped.
  - source_labels: [__name__]
    regex: kafka_server_socketservermetrics_.+
    action: drop
  - source_labels: [__name__]
    regex: kafka_server_socket_server_metrics_(.+?)(?:_software)?
    target_label: __name__
    replacement: kafka_server_socketservermetrics_${1}
  # Labels.
  - {source_labels: [quantile], regex: '0\.5', target_label: quantile, replacement: "0.50"}
  - {regex: clientSoftwareName, action: labelmap, replacement: client_software_name}
  - {regex: clientSoftwareVersion, action: labelmap, replacement: client_software_version}
  - {regex: clientId, action: labelmap, replacement: clientid}
  - {regex: delayedOperation, action: labelmap, replacement: delayedoperation}
  - {regex: logDirectory, action: labelmap, replacement: logdirectory}
  - {regex: clientSoftwareName|clientSoftwareVersion|clientId|delayedOperation|logDirectory, action: labeldrop}
