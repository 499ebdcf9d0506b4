# Rules of the JMX exporter that give the compared metrics of Kafka the names that Ottla has.
lowercaseOutputName: true
includeObjectNames: ["kafka.network:type=RequestMetrics,*", "kafka.server:*", "kafka.coordinator.group:*"]
rules:
  - pattern: kafka.network<type=RequestMetrics, name=ErrorsPerSec, request=(\w+), error=(\w+)><>Count
    name: kafka_network_requestmetrics_errors_total
    type: COUNTER
    labels: {request: $1, error: $2}
  - pattern: kafka.network<type=RequestMetrics, name=(\w+TimeMs), request=(\w+)><>(Count|Mean)
    name: kafka_network_requestmetrics_$1_$3
    labels: {request: $2}
  - pattern: kafka.server<type=DelayedOperationPurgatory, name=(\w+), delayedOperation=(\w+)><>Value
    name: kafka_server_delayedoperationpurgatory_$1
    labels: {delayedOperation: $2}
  - pattern: kafka.server<type=ReplicaFetcherManager, name=MaxLag, clientId=Replica><>Value
    name: kafka_server_replicafetchermanager_maxlag
    labels: {clientId: Replica}
  - pattern: kafka.(server|coordinator.group)<type=(ReplicaManager|GroupMetadataManager), name=(\w+)><>Value
    name: kafka_$1_$2_$3
  - pattern: kafka.server<type=FetchSessionCache, name=IncrementalFetchSessionEvictionsPerSec><>Count
    name: kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total
    type: COUNTER
  - pattern: kafka.server<type=(Produce|Fetch), client-id=(\w+)><>(byte-rate|throttle-time)
    name: kafka_server_$1_$3
    labels: {client_id: $2}
  - pattern: kafka.server<type=broker-metadata-metrics><>last-applied-record-lag-ms
    name: kafka_server_brokermetadatametrics_last_applied_record_lag_ms
