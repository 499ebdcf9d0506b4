import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from ottla import Cluster


@pytest.mark.ottla(brokers=3, topics={"orders": 1})
def test_orders_survive_a_killed_leader(ottla_cluster: Cluster) -> None:
    producer = Producer({"bootstrap.servers": ottla_cluster.bootstrap_servers, "enable.idempotence": True})
    send(producer, b"coffee")
    ottla_cluster.fault("kill", leader_of="orders")
    send(producer, b"tea")
    assert read(ottla_cluster, 2) == [b"coffee", b"tea"]


@pytest.mark.ottla(topics={"orders": 1})
def test_a_lost_response_duplicates_an_order(ottla_cluster: Cluster) -> None:
    producer = Producer({"bootstrap.servers": ottla_cluster.bootstrap_servers, "enable.idempotence": False})
    ottla_cluster.fault("inject", api="Produce", count=1, lose_response=True)
    send(producer, b"coffee")
    assert read(ottla_cluster, 2) == [b"coffee", b"coffee"]


def send(producer: Producer, order: bytes) -> None:
    producer.produce("orders", order)
    assert producer.flush(60) == 0


def read(cluster: Cluster, count: int) -> list[bytes | None]:
    config = {"bootstrap.servers": cluster.bootstrap_servers, "group.id": "baristas", "enable.auto.commit": False}
    with Consumer(config) as consumer:
        consumer.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
        return [message.value() for message in consumer.consume(count, timeout=60)]
