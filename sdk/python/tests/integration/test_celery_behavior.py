"""Runs the same calls on a Celery worker and on a Fanfold worker."""

import celery
import pytest
from celery.contrib.testing.worker import start_worker
from celery_cases import declare

import fanfold
from fanfold.testing import running_worker


@pytest.mark.filterwarnings("ignore")
def test_the_outcomes_are_those_of_celery(fanfold_client, monkeypatch):
    theirs = celery.Celery(broker="memory://", backend="cache+memory://")
    theirs.conf.broker_transport_options = {"polling_interval": 0.01}
    theirs.conf.worker_hijack_root_logger = False
    cases = declare(theirs, celery.group, celery.chord, {}, {"timeout": 60, "interval": 0.01})
    with start_worker(theirs, pool="solo", perform_ping_check=False, loglevel="WARNING"):
        expected = {name: run() for name, run in cases.items()}

    monkeypatch.setattr("fanfold._app.apps", [])
    ours = fanfold.App()
    ours._client = fanfold_client
    cases = declare(ours, fanfold.group, fanfold.chord, {"run_all": True}, {"timeout": 60})
    with running_worker(ours.worker()):
        assert {name: run() for name, run in cases.items()} == expected
