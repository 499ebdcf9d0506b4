"""A real Kafka cluster for tests, without Docker or a JVM."""

from ._cluster import Action, Cluster, FaultResult, OttlaError

__all__ = ["Action", "Cluster", "FaultResult", "OttlaError"]
