"""The producer of librdkafka; see producers.go."""

import os
import sys
import time
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer

LOGIN = dict(line.split("=", 1) for line in Path(sys.argv[1]).read_text().splitlines() if not line.startswith("#"))
KEYS = [i.to_bytes(4, "big") for i in range(100_000)]
VALUE = os.urandom(1000)


class Flood:
    """Keeps a producer's queue full. A callback for each record would make Python the bottleneck."""

    def __init__(self, topic: str) -> None:
        self.topic = topic
        self.sent = 0
        self.is_over = False
        self.producer = Producer({**LOGIN, "delivery.report.only.error": True, "on_delivery": self.fail, "log_level": 3})

    def fail(self, error: KafkaError, _: Message) -> None:
        if not self.is_over:
            sys.exit(str(error))

    def acknowledged(self) -> int:
        self.producer.poll(0)
        return self.sent - len(self.producer)

    def run(self, seconds: float) -> None:
        produce, topic = self.producer.produce, self.topic
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            if len(self.producer) > 99_000:  # the queue takes 100,000
                self.producer.poll(0.002)
                continue
            first = self.sent % len(KEYS)
            for key in KEYS[first : first + 500]:
                produce(topic, VALUE, key)
            self.sent += 500

    def close(self) -> None:
        self.is_over = True
        self.producer.purge()
        self.producer.flush()
        del self.producer


for load in sys.stdin:
    name, lead_in_ms, window_ms = load.split()
    flood = Flood(name)
    while flood.acknowledged() <= 0:
        flood.run(0.01)
    flood.run(int(lead_in_ms) / 1000)
    began, before = time.monotonic(), flood.acknowledged()
    print("window", flush=True)
    flood.run(int(window_ms) / 1000)
    print((flood.acknowledged() - before) / (time.monotonic() - began), flush=True)
    flood.close()
    print("closed", flush=True)
