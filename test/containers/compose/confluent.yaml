# The conventions of confluentinc/cp-kafka.
services:
  kafka:
    image: localhost/ottla-shell:0.15.0
    command: [/etc/confluent/docker/run]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
      KAFKA_JMX_PORT: 9101
      CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
    healthcheck:
      test: [CMD-SHELL, "nc -z localhost 9092"]
  init:
    image: localhost/ottla-shell:0.15.0
    depends_on: {kafka: {condition: service_healthy}}
    command:
      - /bin/bash
      - -ec
      - |
        cub kafka-ready -b kafka:9092 1 60
        kafka-topics --bootstrap-server kafka:9092 --create --if-not-exists --topic payments --partitions 3 --replication-factor 1
