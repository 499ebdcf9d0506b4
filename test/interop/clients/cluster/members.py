"""members.py BOOTSTRAP GROUP... does with librdkafka what Members.java does."""

import sys
import threading

from confluent_kafka import Consumer


def consume(group):
    settings = {"bootstrap.servers": sys.argv[1], "group.id": group, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 200}
    if group.endswith("-consumer"):
        settings["group.protocol"] = "consumer"
    elif group.endswith("-cooperative"):
        settings["partition.assignment.strategy"] = "cooperative-sticky"
    consumer = Consumer(settings)
    consumer.subscribe(["in"])
    while True:
        record = consumer.poll(1)
        if record is None:
            continue
        if record.error() is None:
            sys.stdout.write(f"READ {group} {record.value().decode()}\n")
        elif record.error().fatal():
            sys.stdout.write(f"DIED {group} {record.error()}\n")
        sys.stdout.flush()


for name in sys.argv[2:]:
    for _ in range(3):
        threading.Thread(target=consume, args=(name,)).start()
