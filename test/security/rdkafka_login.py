"""Usage: rdkafka_login.py KEY=VALUE...

Logs in with librdkafka. Prints "served" once it has metadata, or why the login was rejected.
"""

import sys

from confluent_kafka import KafkaError, KafkaException, Producer

errors: list[KafkaError] = []
client = Producer(dict(arg.split("=", 1) for arg in sys.argv[1:]), error_cb=errors.append)
for _ in range(300):
    try:
        client.list_topics(timeout=0.2)
        print("served")
        break
    except KafkaException:
        client.poll(0)
    if any(e.code() == KafkaError._AUTHENTICATION for e in errors):
        print("rejected", errors)
        break
