import pytest

from ottla import Cluster


@pytest.mark.parametrize("action", ["kill", "freeze"])
def test_each_test_finds_the_broker_running(cluster: Cluster, action: str) -> None:
    assert cluster.fault("status", node=1).state == "running"
    assert cluster.fault(action, node=1).state != "running"
