"""FILE GROUP write|read: writes a record in a transaction if asked to, and prints the first three of shop.orders."""
import sys

from confluent_kafka import Consumer, Producer

file, group, mode = sys.argv[1:]
with open(file) as lines:
    settings = dict(line.rstrip("\n").split("=", 1) for line in lines if not line.startswith("#"))

if mode == "write":
    producer = Producer({**settings, "transactional.id": group})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("shop.orders", b"from-librdkafka")
    producer.commit_transaction(60)

consumer = Consumer({**settings, "group.id": group, "auto.offset.reset": "earliest"})
consumer.subscribe(["shop.orders"])
print(*(record.error() or record.value().decode() for record in consumer.consume(3, 60)))
consumer.commit(asynchronous=False)
consumer.close()
