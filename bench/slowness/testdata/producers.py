"""Producers of librdkafka with its defaults; see load.go."""

import select
import sys
import time

from confluent_kafka import KafkaError, Message, Producer

BULK_QUEUE_RECORDS = 2000


def main(server: str, topic: str, count: int, value: bytes, records_per_second: float, total: int) -> None:
    results = {"acknowledged": 0, "failed": 0}

    def on_delivery(error: KafkaError | None, _: Message) -> None:
        results["failed" if error else "acknowledged"] += 1

    burst = 0 if total else BULK_QUEUE_RECORDS * (5 if count == 1 else 1)
    queue = total or burst
    settings = {"bootstrap.servers": server, "client.id": topic}
    producers = [Producer(settings) for _ in range(count)]
    numbers = [0] * count
    print("ready", flush=True)
    sys.stdin.readline()
    began = time.monotonic()
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        allowed = burst + (time.monotonic() - began) * records_per_second
        allowed = min(allowed, total or allowed)
        for i, producer in enumerate(producers):
            producer.poll(0)
            while numbers[i] < allowed and len(producer) < queue:
                producer.produce(topic, value, f"{i}/{numbers[i]}", partition=0, on_delivery=on_delivery)
                numbers[i] += 1
    print(results["acknowledged"], results["failed"], flush=True)
    for producer in producers:
        producer.purge(blocking=False)


main(sys.argv[1], sys.argv[2], int(sys.argv[3]), bytes(int(sys.argv[4])), float(sys.argv[5]), int(sys.argv[6]))
