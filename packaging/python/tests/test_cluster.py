"""Tests of the installed wheel."""

import pytest

from ottla import Cluster, FaultResult, OttlaError


def test_a_failed_start_has_the_servers_message() -> None:
    with pytest.raises(OttlaError, match=r"is it num\.partitions\?"):
        Cluster(settings={"num.partitons": 3})
    for name, value in {"topics": ["orders"], "settings": ["num.partitions=3"], "args": "--secure"}.items():
        with pytest.raises(TypeError, match=f"{name} must"):
            Cluster(**{name: value})
    with pytest.raises(TypeError, match="settings must"):
        Cluster(settings={"broker.rack": None})


def test_close_deletes_the_data() -> None:
    with Cluster(brokers=2, settings={"auto.create.topics.enable": False}) as cluster:
        assert (cluster.directory / "controller-101").is_dir()
    cluster.close()
    assert not cluster.directory.exists()
    assert cluster.warnings == ""
    with pytest.raises(OttlaError, match="does not respond"):
        cluster.fault("status", node=1)


@pytest.mark.ottla(args=["--secure"])
def test_faults_log_in_to_a_secure_cluster(ottla_cluster: Cluster) -> None:
    assert ottla_cluster.fault("hang disk", node="controller") == FaultResult(node=1, state="disk hung")
    with pytest.raises(OttlaError, match="There is no node 7"):
        ottla_cluster.fault("kill", node=7)
