"""The steps of librdkafka; see clients.go."""

import functools
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

TOPIC = sys.argv[2]
SETTINGS = {"bootstrap.servers": sys.argv[1], **dict(setting.split("=") for setting in sys.argv[3:])}
PRODUCER = Producer(SETTINGS)


@functools.cache
def consumer() -> Consumer:
    member = Consumer({**SETTINGS, "group.id": TOPIC, "auto.offset.reset": "earliest"})
    member.subscribe([TOPIC])
    return member


def write() -> None:
    errors: list[KafkaError | None] = []
    PRODUCER.produce(TOPIC, b"value", on_delivery=lambda error, _: errors.append(error))
    PRODUCER.flush()
    if errors[0]:
        raise KafkaException(errors[0])


def read() -> None:
    while consumer().poll().error():
        pass  # the library retries by itself
    while consumer().poll(0):
        pass


def pipeline() -> None:
    write()
    record = consumer().poll()
    if record.error():
        raise KafkaException(record.error())
    consumer().commit(record, asynchronous=False)


for step in sys.stdin:
    try:
        {"write": write, "read": read, "pipeline": pipeline}[step.strip()]()
        print("ok", flush=True)
    except KafkaException as failure:
        print(failure, flush=True)
