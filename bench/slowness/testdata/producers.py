"""Bulk producers of librdkafka with its defaults, apart from a smaller queue; see load.go."""

import select
import sys
import time

from confluent_kafka import KafkaError, Message, Producer

VALUE = bytes(4000)
QUEUE_RECORDS = 2000


def main(server: str, topic: str, count: int, bytes_per_second: int) -> None:
    results = {"acknowledged": 0, "failed": 0}

    def on_delivery(error: KafkaError | None, _: Message) -> None:
        results["failed" if error else "acknowledged"] += 1

    queue = QUEUE_RECORDS * 5 if count == 1 else QUEUE_RECORDS
    settings = {"bootstrap.servers": server, "client.id": topic, "queue.buffering.max.messages": queue}
    producers = [Producer(settings) for _ in range(count)]
    numbers = [0] * count
    print("started", flush=True)
    began = time.monotonic()
    while not select.select([sys.stdin], [], [], 0.1)[0]:
        allowed = queue + (time.monotonic() - began) * bytes_per_second / len(VALUE) / count
        for i, producer in enumerate(producers):
            producer.poll(0)
            while numbers[i] < allowed and len(producer) < queue:
                producer.produce(topic, VALUE, f"{i}/{numbers[i]}", partition=0, on_delivery=on_delivery)
                numbers[i] += 1
    print(results["acknowledged"], results["failed"], flush=True)
    for producer in producers:
        producer.purge(blocking=False)


main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
