"""causes.py BOOTSTRAP GROUP... does with librdkafka what Causes.java does."""

import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

MINUTE = 60_000


def subscribe(group, client, **settings):
    consumer = Consumer({
        "bootstrap.servers": sys.argv[1], "group.id": group, "client.id": client, "enable.auto.commit": False,
        "isolation.level": "read_committed", "max.poll.interval.ms": 15 * MINUTE,
        **{key.replace("_", "."): value for key, value in settings.items()},
    })
    consumer.subscribe([group])
    return consumer


def next_record(consumer):
    while True:
        record = consumer.poll(1)
        if record is not None and record.error() is None:
            return record


def commit(consumer, record):
    try:
        consumer.commit(record, asynchronous=False)
    except KafkaException as e:
        print(record.topic(), e, flush=True)


def work(consumer, seconds=0):
    while True:
        record = next_record(consumer)
        time.sleep(seconds)
        commit(consumer, record)


def run(group):
    cause = group.split("-", 1)[1]
    if cause == "bad-record":
        consumer = subscribe(group, group)
        while True:
            record = next_record(consumer)
            consumer.seek(TopicPartition(group, record.partition(), record.offset()))
            time.sleep(1)
    elif cause == "bad-partition":
        consumer = subscribe(group, group)
        while True:
            record = next_record(consumer)
            if record.partition() == 1:
                consumer.pause([TopicPartition(group, 1)])
            else:
                commit(consumer, record)
    elif cause == "crash-loop":
        while True:
            consumer = subscribe(group, group)
            next_record(consumer)
            consumer.close()
            time.sleep(3)
    elif cause == "slow-replay":
        work(subscribe(group, group), seconds=2)
    elif cause == "slow-poll":
        work(subscribe(group, group, max_poll_interval_ms=6000, session_timeout_ms=6000, heartbeat_interval_ms=1000), seconds=9)
    elif cause == "stopped":
        consumer = subscribe(group, group)
        next_record(consumer)
        consumer.close()
    elif cause == "static-down":
        consumer = subscribe(group, group, group_instance_id="one", session_timeout_ms=15 * MINUTE)
        next_record(consumer)
        consumer.close()
    elif cause in ("hung-join", "hung-revocation"):
        protocol = "classic" if cause == "hung-join" else "consumer"
        hung = subscribe(group, "hung", group_protocol=protocol)
        next_record(hung)
        work(subscribe(group, "sound", group_protocol=protocol))
    elif cause == "pending-offsets":
        first = subscribe(group, "first")
        next_record(first)
        producer = Producer({"bootstrap.servers": sys.argv[1], "transactional.id": group, "transaction.timeout.ms": 15 * MINUTE})
        producer.init_transactions()
        producer.begin_transaction()
        producer.send_offsets_to_transaction([TopicPartition(group, p, 6) for p in (0, 1)], first.consumer_group_metadata())
        first.close()
        work(subscribe(group, "sound"))
    else:
        work(subscribe(group, group))


for name in sys.argv[2:]:
    threading.Thread(target=run, args=(name,)).start()
