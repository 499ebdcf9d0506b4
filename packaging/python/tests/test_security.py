"""Tests of users, ACLs and TLS."""

import socket
import ssl

import pytest
from confluent_kafka import KafkaError, Producer

from ottla import Cluster


@pytest.mark.ottla(tls=True, users={"alice": "secret"}, topics={"orders": 1, "audit": 1})
class TestMarkersAddUp:
    @pytest.mark.ottla(allow=["alice:Write:topic:*"], deny=["alice:Write:topic:audit"])
    def test_a_user_is_denied_and_meets_a_fault(self, ottla_cluster: Cluster) -> None:
        cluster = Cluster.attach(ottla_cluster.lab_url)
        assert send(cluster, "orders") is None
        assert send(cluster, "audit") == KafkaError.TOPIC_AUTHORIZATION_FAILED
        cluster.fault("inject", api="Produce", error="INVALID_RECORD")
        assert send(cluster, "orders") == KafkaError.INVALID_RECORD
        cluster.close()
        ottla_cluster.fault("reset")
        assert send(cluster, "orders") is None

    def test_the_certificate_passes_strict_verification(self, ottla_cluster: Cluster) -> None:
        context = ssl.create_default_context(cafile=ottla_cluster.ca_file)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        host, port = ottla_cluster.bootstrap_servers.split(":")
        with context.wrap_socket(socket.create_connection((host, int(port))), server_hostname=host) as connection:
            assert connection.getpeercert()


def send(cluster: Cluster, topic: str) -> int | None:
    config = {
        "bootstrap.servers": cluster.bootstrap_servers,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(cluster.ca_file),
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "alice",
        "sasl.password": cluster.passwords["alice"],
    }
    errors = []
    producer = Producer(config)
    producer.produce(topic, b"coffee", on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0
    return errors[0].code() if errors[0] else None
