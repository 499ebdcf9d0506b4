"""Usage: rdkafka_copy.py BOOTSTRAP copy-rdkafka-PROTOCOL

Copies the topic "in" exactly once with librdkafka, until it is killed. The second argument is the
name of the group, of the transactional id and of the output topic.
"""

import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


def copy(consumer: Consumer, producer: Producer, topic: str) -> None:
    producer.init_transactions()
    consumer.subscribe(["in"])
    while True:
        records = [r for r in consumer.consume(1000, 0.1) if not r.error()]
        if not records:
            continue
        producer.begin_transaction()
        for r in records:
            producer.produce(topic, r.value(), partition=r.partition())
        ends = {r.partition(): r.offset() + 1 for r in records}
        offsets = [TopicPartition("in", p, end) for p, end in ends.items()]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
        producer.commit_transaction()


def main(bootstrap: str, name: str) -> None:
    common = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": "200"}
    group = {
        "group.id": name,
        "group.protocol": name.split("-")[-1],
        "enable.auto.commit": "false",
        "auto.offset.reset": "earliest",
    }
    if name.endswith("classic"):
        group |= {"session.timeout.ms": "6000", "heartbeat.interval.ms": "200"}
    while True:
        consumer = Consumer(common | group)
        try:
            copy(consumer, Producer(common | {"transactional.id": name}), name)
        except KafkaException as e:
            print("restarting after", e, flush=True)
        consumer.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
