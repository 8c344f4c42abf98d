"""Runs usual_uses.py on Celery's prefork pool with Redis, and on Fanfold's process pool."""

import runpy
import sys
from pathlib import Path

from fanfold import Invalid
from fanfold.testing import Node

HERE = Path(__file__).parent
GUIDE = HERE.parents[3] / "docs/migrate/celery.md"

# For each case that differs: what Fanfold does, and words from the guide's list of differences.
DIFFERENCES = {
    "revoke_a_longer_chain": (["end", "start"], "applies to the whole canvas"),
    "state_of_the_returned_job": ("RUNNING", "also after `update_state`"),
    "info_during_a_backoff": (False, "not the exception"),
    "retry_is_caught": (["try"], "catches `RetryAfter`"),
    "retry_in_a_direct_call": (("FAILURE", ["start"] * 3), "retries the caller"),
    "retry_backoff_without_autoretry": (["try", "try"], "also apply to `self.retry`"),
    "time_limit_with_autoretry": (("FAILURE", ["start"] * 2), "also retries"),
    "soft_time_limit_in_a_group": (False, "even if it catches"),
    "eta_without_a_zone": ("Invalid", "need a time zone"),
    "request_id_in_a_chain": (False, "idempotency key"),
    "uses_meta": ("FAILURE", "`meta` must be plain JSON"),
    "uses_args": ("FAILURE", "keeps the arguments"),
    "uses_called_directly": ("FAILURE", "`called_directly`"),
    "uses_MaxRetriesExceededError": ("FAILURE", "`MaxRetriesExceededError`"),
}


def observe(directory, start_worker):
    directory.mkdir()
    uses = runpy.run_path(str(HERE / "usual_uses.py"), run_name="usual_uses")
    early = uses["before_first_worker"](uses["Trace"](directory / "early"))
    worker = start_worker()
    seen = {"before_first_worker": early()}
    for name, run in uses["CASES"].items():
        trace = uses["Trace"](directory / name)
        try:
            seen[name] = run(trace)
        except Invalid:
            seen[name] = "Invalid"
        trace.release()

    trace = uses["Trace"](directory / "deploy")
    job = uses["held"].delay(trace)
    trace.reaches(1)
    worker.terminate()
    trace.settled()
    trace.release()
    worker.wait(60)
    seen["deploy"] = uses["final"](job), trace.events()
    return seen


def test_each_use_matches_celery_or_is_listed(start, start_redis, monkeypatch, tmp_path):
    def worker(command):
        return lambda: start(sys.executable, "-m", *command.split(), "-c", 2, C_FORCE_ROOT="1")

    with monkeypatch.context() as patch:
        patch.setenv("REDIS", start_redis().url)
        theirs = observe(
            tmp_path / "celery", worker("celery -q -A usual_uses worker -Q celery,other")
        )
    with Node() as node:
        monkeypatch.setenv("FANFOLD_ADDR", node.address)
        ours = observe(tmp_path / "ours", worker("fanfold worker usual_uses:app -Q default,other"))

    different = {name: seen for name, seen in ours.items() if seen != theirs[name]}
    assert different == {name: seen for name, (seen, _) in DIFFERENCES.items()}, str(theirs)
    listed = " ".join(GUIDE.read_text().split("## Differences")[1].split())
    assert [words for _, words in DIFFERENCES.values() if words not in listed] == []
