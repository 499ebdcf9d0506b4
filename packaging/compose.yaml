# Three nodes, each a broker and a controller, without encryption or authentication.
# Clients on this machine connect to localhost:19092, other containers to ottla-1:9092.
name: ottla

x-node: &node
  image: localhost/ottla:0.15.0
  restart: unless-stopped
  read_only: true
  stop_grace_period: 1m
  healthcheck:
    test: [CMD, ottla, ready, --in-sync] # once all nodes pass, any one may stop
    interval: 5s
    start_period: 1m

# The host's /dev/shm outlives a container, so a killed broker can prove its logs complete and lead again at once.
x-shm: &shm /dev/shm:/dev/shm

x-settings: &settings
  CLUSTER_ID: b3R0bGEtY29tcG9zZS0wMQ # make your own with: ottla storage random-uuid
  KAFKA_PROCESS_ROLES: broker,controller
  # ottla-1 founds the cluster once the others have said that there is none. A node with an empty volume joins it.
  KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: ottla-1:9093,ottla-2:9093,ottla-3:9093
  KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE: "true"
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:9094
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"
  # Each replica fsyncs a write before it acknowledges it, because one power cut stops all three nodes.
  KAFKA_LOG_FLUSH_INTERVAL_MESSAGES: "1"
  KAFKA_OTTLA_LOG_JOURNAL_ENABLE: "true"
  KAFKA_OTTLA_HTTP_LISTENER: ":9095"

services:
  ottla-1:
    <<: *node
    hostname: ottla-1
    ports: ["127.0.0.1:19092:9094"]
    volumes: ["data-1:/var/lib/kafka/data", *shm]
    environment:
      <<: *settings
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-1:9092,CONTROLLER://ottla-1:9093,HOST://localhost:19092
  ottla-2:
    <<: *node
    hostname: ottla-2
    ports: ["127.0.0.1:29092:9094"]
    volumes: ["data-2:/var/lib/kafka/data", *shm]
    environment:
      <<: *settings
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-2:9092,CONTROLLER://ottla-2:9093,HOST://localhost:29092
  ottla-3:
    <<: *node
    hostname: ottla-3
    ports: ["127.0.0.1:39092:9094"]
    volumes: ["data-3:/var/lib/kafka/data", *shm]
    environment:
      <<: *settings
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-3:9092,CONTROLLER://ottla-3:9093,HOST://localhost:39092

volumes:
  data-1:
  data-2:
  data-3:
