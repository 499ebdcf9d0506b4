#!/usr/bin/env bash
# Stands in for the scripts of Kafka's distribution, as which the suites call it through links.
# The tools are Kafka's. The server, and the tool that formats its storage, are $OTTLA's if that is set.
set -euo pipefail
logging=tools.properties
case ${0##*/} in
kafka-acls.sh) set -- org.apache.kafka.tools.AclCommand "$@" ;;
kafka-configs.sh) set -- kafka.admin.ConfigCommand "$@" ;;
kafka-console-consumer.sh) set -- org.apache.kafka.tools.consumer.ConsoleConsumer "$@" ;;
kafka-console-producer.sh) set -- org.apache.kafka.tools.ConsoleProducer "$@" ;;
kafka-storage.sh) set -- kafka.tools.StorageTool "$@" ;;
kafka-topics.sh) set -- org.apache.kafka.tools.TopicCommand "$@" ;;
kafka-verifiable-consumer.sh) set -- org.apache.kafka.tools.VerifiableConsumer "$@" ;;
esac

case $1,${OTTLA:+ottla} in
kafka.tools.StorageTool,ottla) exec env -i "$OTTLA" storage "${@:2}" ;;
kafka.Kafka,ottla) exec env -i KAFKA_OPTS="${KAFKA_OPTS:-}" "$OTTLA" server "$2" ;;
kafka.Kafka,) logging=server.properties ;;
esac
# shellcheck disable=SC2086 # KAFKA_OPTS has several words
exec java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dlog4j2.configurationFile="$KAFKA_PATH/log4j2-$logging" ${KAFKA_OPTS:-} \
	-cp "$KAFKA_LIBS/*:${CLASSPATH:-}" "$@"
