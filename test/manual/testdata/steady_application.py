"""FILE write|read NOTES: uses shop.numbers until SIGTERM, and appends each acknowledged or received value to NOTES."""
import itertools
import signal
import sys
import threading
import time

from confluent_kafka import Consumer, Producer

file, mode, path = sys.argv[1:]
with open(file) as lines:
    settings = dict(line.rstrip("\n").split("=", 1) for line in lines if not line.startswith("#"))
notes = open(path, "ab", buffering=0)
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())


def note(error, record):
    if error:
        print(error, file=sys.stderr)
    else:
        notes.write(record.value() + b"\n")


if mode == "write":
    producer, life = Producer({**settings, "enable.idempotence": True}), time.time_ns()
    for number in itertools.count():
        producer.produce("shop.numbers", f"{life}-{number}", key=str(number), on_delivery=note)
        time.sleep(0.02)
        producer.poll(0)
        if stopping.is_set():
            break
    producer.flush(2)
else:
    # A member whose cluster is gone cannot leave its group, so its successor waits for the session's end.
    consumer = Consumer({**settings, "group.id": "shop.year", "auto.offset.reset": "earliest", "session.timeout.ms": 10000})
    consumer.subscribe(["shop.numbers"])
    while not stopping.is_set():
        if (record := consumer.poll(0.2)) is not None:
            note(record.error(), record)
    consumer.close()
