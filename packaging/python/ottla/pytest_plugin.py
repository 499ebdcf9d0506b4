"""The fixture ottla_cluster and its marker. pytest loads this module through an entry point."""

from collections.abc import Iterator

import pytest

from ._cluster import Cluster, open_clusters


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "ottla(**options): the arguments of ottla.Cluster for ottla_cluster")


@pytest.fixture
def ottla_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new cluster for this test, with the options of its ottla markers. The closest one wins."""
    markers = list(request.node.iter_markers("ottla"))
    if any(marker.args for marker in markers):
        raise TypeError("the marker ottla takes only keywords, as in ottla(brokers=3)")
    options = {key: value for marker in reversed(markers) for key, value in marker.kwargs.items()}
    with Cluster(**options) as cluster:
        yield cluster


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Add the warnings of all open clusters to a failure, whichever fixture has started them."""
    if call.excinfo is not None:
        item.add_report_section(call.when, "ottla warnings", "".join(c.warnings for c in open_clusters))
