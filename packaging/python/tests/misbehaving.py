"""Tests that fail or hang on purpose. wrappers_linux_test.go looks at what they print and leave."""

import signal

import pytest

from ottla import Cluster


@pytest.mark.ottla(settings={"metric.reporters": "example.Reporter"})
def test_fails(ottla_cluster: Cluster) -> None:
    pytest.fail("on purpose")


def test_hangs(ottla_cluster: Cluster) -> None:
    print("hanging with", ottla_cluster.directory, flush=True)
    signal.pause()
