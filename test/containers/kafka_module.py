"""Starts the image in the argument with the Kafka module of Testcontainers for Python."""

import sys

from kafka import KafkaConsumer, KafkaProducer
from testcontainers.community.kafka import KafkaContainer

with KafkaContainer(sys.argv[1]).with_kraft() as container:
    servers: str = container.get_bootstrap_server()
    producer = KafkaProducer(bootstrap_servers=servers)
    producer.send("orders", b"first-order").get(timeout=60)
    producer.close()
    consumer = KafkaConsumer("orders", bootstrap_servers=servers, auto_offset_reset="earliest", consumer_timeout_ms=60_000)
    print("consumed", next(consumer).value.decode())
    consumer.close()
