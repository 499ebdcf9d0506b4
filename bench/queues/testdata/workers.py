"""workers.py BOOTSTRAP JOB_MS TOPIC... runs a worker for each TOPIC, in the share group of that name."""

import os
import sys
import threading
import time

from confluent_kafka import ShareConsumer


def work(bootstrap, job_seconds, topic):
    consumer = ShareConsumer({"bootstrap.servers": bootstrap, "group.id": topic, "log_level": 3})
    consumer.subscribe([topic])
    while True:
        for job in consumer.poll(5):
            if not job.error():
                os.write(1, b"%s %d\n" % (job.value(), time.time() * 1000))
                time.sleep(job_seconds)


for name in sys.argv[3:]:
    threading.Thread(target=work, args=(sys.argv[1], int(sys.argv[2]) / 1000, name)).start()
