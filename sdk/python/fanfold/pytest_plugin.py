"""pytest fixtures. Installing the package registers them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ._app import App, apps, current_app
from ._client import Client
from ._values import new_id
from .testing import Node, running_worker


@pytest.fixture(scope="session")
def fanfold_node() -> Iterator[Node]:
    """A throwaway node for the whole test run."""
    with Node() as node:
        yield node


@pytest.fixture
def fanfold_client(fanfold_node: Node) -> Iterator[Client]:
    """A client in a namespace of this test's own. Every App submits through it meanwhile."""
    current_app()  # shared tasks must not create a default app that points elsewhere
    with fanfold_node.client(namespace="test-" + new_id().lower()) as client:
        before = {app: app._client for app in apps}
        for app in before:
            app._client = client
        yield client
        for app, own in before.items():
            app._client = own


@pytest.fixture
def fanfold_app() -> App:
    """The app that fanfold_worker serves. Override it if there are several."""
    return current_app()


@pytest.fixture
def fanfold_worker(fanfold_app: App, fanfold_client: Client) -> Iterator[None]:
    """Runs all of the app's tasks in threads of the test process, where mocks apply to them."""
    with running_worker(fanfold_app.worker(drain=2)):
        yield
