"""The worker against a node at FANFOLD_ADDR. docs/checks/python_test.go starts one."""

import base64
import logging
import socket
import threading
import unittest
from unittest import mock

from fanfold import (
    Client, Discard, Invalid, JobCanceled, JobFailed, LogHandler, Permanent, Retry, RetryAfter, Snooze, Stopped, Task, Worker, Workflow, current, new_id,
)

tried = []
undone = []
outcomes = []
stopped = threading.Event()
began = threading.Event()
SOON = Retry(attempts=3, first=0.001)


class OverLimit(Exception):
    fanfold_code = "over_limit"
    details = {"limit": 9}


def task(name, **options):
    return lambda function: Task(name, function, **options)


@task("py.double")
def double(n: int) -> int:
    return 2 * n


@task("py.same")
def same(value):
    return value


@task("py.flaky", retry=SOON)
def flaky(how):
    tried.append(current().attempt)
    if len(tried) == 1:
        raise OSError("first")
    if len(tried) == 2:
        raise RetryAfter(0.001, "second")
    if len(tried) == 3:
        raise Snooze(0.001)
    return tried[-1]


@task("py.ends", retry=SOON)
def ends(how):
    if how == "permanent":
        raise Permanent("of no use") from KeyError("k")
    if how == "declared":
        raise Permanent("declined") from OverLimit()
    if how == "discard":
        raise Discard("not wanted")
    if how == "exit":
        raise SystemExit("bye")
    if how == "no json":
        return object()
    raise ValueError("again \ud800 and again\x1b[31m")


@task("py.long")
def long(_):
    c = current()
    logging.getLogger("test").warning("it is %s", "long")
    c.progress(3, 7, "still")
    began.set()
    try:
        c.sleep(60)
    except Stopped as e:
        stopped.cause = e.cause
        stopped.set()
        raise


@task("py.plan")
def plan(n: int):
    rest = Workflow("py.rest")
    value = rest.input
    for _ in range(n):
        value = rest.step(double, value)
    return rest.plan(n)


@task("py.undo", retry=SOON)
def undo(of):
    outcomes.append(current().outcome)
    undone.append((of["in"], of.get("out"), of["key"]))


@task("py.tell")
def tell(value):
    current().attributes({"customer": value, "none": ""})
    current().publish("place", {"city": "Kiel"})
    return current().key


class WorkerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        logging.getLogger("test").addHandler(LogHandler())
        cls.client = Client(timeout=20)
        cls.worker = Worker(cls.client, [double, same, flaky, ends, long, plan, tell, undo], slots={"default": 4, "other": 1}, lease=5)
        cls.thread = threading.Thread(target=cls.worker.run)
        cls.thread.start()

    @classmethod
    def tearDownClass(cls):
        cls.worker.stop()
        cls.thread.join(20)
        assert not cls.thread.is_alive(), "the worker has not stopped"
        cls.client.close()

    def test_a_map_is_submitted_from_python(self):
        flow = Workflow("py.flow")
        doubled = flow.map(double, flow.input)
        flow.returns({"doubled": doubled, "chunks": flow.map(same, doubled.chunks(2)), "n": 1})
        result = self.client.submit(flow, [1, 2, 3]).result(20)
        self.assertEqual({"doubled": [2, 4, 6], "chunks": [[2, 4], [6]], "n": 1}, result)

    def test_a_workflow_waits_and_chooses(self):
        each = Workflow("py.each")
        each.step(double, each.input)
        flow = Workflow("py.steered")
        asked = flow.step(same, flow.input)
        said = flow.signal("py.said", after=[asked], within=60, about=flow.input["id"])
        yes = flow.step(double, asked["list"][1], as_name="yes", when=[said["value"].is_(True)], until=flow.input["at"])
        no = flow.step(same, 0, as_name="no", when=[said["value"].is_not(True)])
        jobs = flow.jobs(each, flow.input["list"], max_parallel=2)
        some = flow.some(1, [jobs, flow.step(same, "late", delay=3600)])
        flow.returns({"way": flow.first(yes, no), "jobs": jobs, "some": some["of"], "one": flow.job(each, 4), "planned": flow.expand(plan, 3)})
        for answer, way in ((True, 4), (False, 0)):
            job = self.client.submit(flow, {"id": 7, "list": [1, 2], "at": "2020-01-01T00:00:00Z"})
            self.client.signal("py.said", answer, about=7)
            self.assertEqual({"way": way, "jobs": [2, 4], "some": [0], "one": 8, "planned": 24}, job.result(30))

    def test_what_was_done_is_undone(self):
        flow = Workflow("py.order")
        paid = flow.step(double, 4, as_name="pay", undo=undo)
        taken = flow.map(same, ["hat", "coat"], as_name="take", after=[paid], undo="py.undo")
        flow.step(ends, "permanent", after=[taken])
        job = self.client.submit(flow)
        with self.assertRaises(JobFailed) as failed:
            job.result(20)
        self.assertEqual("UNDONE", failed.exception.undo)
        self.assertEqual([(4, 8, f"{job.id}/pay/0")], undone[-1:])
        self.assertEqual([("coat", "coat", f"{job.id}/take/1"), ("hat", "hat", f"{job.id}/take/0")], sorted(undone[:-1]))

    def test_an_uncertain_task_is_compensated(self):
        self.addCleanup(undone.clear)
        flow = Workflow("py.uncertain")
        flow.step(ends, "error", as_name="pay", undo=undo, undo_uncertain=True, settled=True)
        job = self.client.submit(flow)
        job.result(20)
        self.assertEqual([("error", None, f"{job.id}/pay/0")], undone[-1:])

    def test_a_declared_error_keeps_its_code_and_details(self):
        self.addCleanup(undone.clear)
        flow = Workflow("py.declared")
        flow.step(ends, "declared", after=[flow.step(double, 4, undo=undo)])
        with self.assertRaises(JobFailed) as failed:
            self.client.submit(flow).result(20)
        for error in (failed.exception, outcomes[-1]):
            self.assertEqual(("over_limit", "over_limit", {"limit": 9}), (error.type, error.cause, error.details))

    def test_a_job_starts_itself_anew(self):
        flow = Workflow("py.again")
        doubled = flow.step(double, flow.input)
        flow.again(doubled, when=[doubled.is_not(8)])
        self.assertEqual(8, self.client.submit(flow, 1).result(20))

    def test_a_signal_comes_along(self):
        flow = Workflow("py.heard")
        flow.returns(flow.signal("py.word")["value"])
        self.assertEqual("now", self.client.submit(flow, signal=("py.word", "now"), unique={"key": "heard"}).result(20))

    def test_a_job_is_steered(self):
        job = self.client.submit(tell, "ann", attributes={"none": "x"})
        self.assertEqual(f"{job.id}/py.tell/0", job.result(20))
        found = self.client.call("ListJobs", {"where": {"customer": "ann"}})["jobs"]
        self.assertEqual([(job.id, {"customer": "ann"})], [(j["id"], j["attributes"]) for j in found])
        self.assertEqual({"place": {"city": "Kiel"}}, self.client.views(job.id))

        flow = Workflow("py.forked")
        first = flow.step(double, flow.input, delay=0.2)
        flow.step(double, first, as_name="then")
        old = self.client.submit(flow, 1)
        self.client.change_input(old.id, 3)
        self.assertEqual(12, old.result(20))
        self.assertEqual(12, self.client.fork(old.id, "then", repeat="*").result(20))
        self.assertEqual(10, self.client.fork(old.id, "then", results={"py.double": 5}, repeat="*").result(20))
        self.assertEqual(4, self.client.fork(old.id, input=1, repeat="*").result(20))

    def test_values_arrive_as_they_are(self):
        for value in (None, "", "\x00<é>\U0001f600", 2**70, [], {"a": [1.5, False]}, "x" * (3 << 20)):
            self.assertEqual(value, self.client.submit(same, value).result(30))

    def test_an_input_that_python_cannot_read_ends_the_task(self):
        for doc in (b"9" * 5000, b"[" * 9000 + b"]" * 9000):
            graph = {"v": 1, "name": "py.same", "steps": [{"name": "s", "kind": "task", "task": "py.same", "input": {"op": "input"}}],
                     "output": {"op": "input"}}
            job = {"id": new_id(), "graph": graph, "input": {"inline": base64.b64encode(doc).decode()}}
            self.client.call("SubmitJobs", {"jobs": [job]})
            with self.assertRaises(JobFailed) as e:
                self.client.result(job["id"], 20)
            self.assertIn("more than Python reads", e.exception.message)

    def test_a_failure_is_retried_and_a_snooze_counts_nothing(self):
        self.assertEqual(3, self.client.submit(flaky, None).result(20))
        self.assertEqual(4, len(tried))

    def test_a_task_ends_as_its_exception_says(self):
        for how, kind, error, text in (
            ("permanent", JobFailed, "KeyError", "of no use"),
            ("fail", JobFailed, "ValueError", "again ? and again\x1b[31m"),
            ("exit", JobFailed, "SystemExit", "bye"),
            ("no json", JobFailed, "fanfold._errors.Invalid", "the result cannot be written as JSON"),
            ("discard", JobCanceled, "", "not wanted"),
        ):
            with self.subTest(how), self.assertRaises(kind) as e:
                self.client.submit(ends, how).result(20)
            self.assertIn(text, e.exception.message)
            self.assertIn(error, e.exception.type)

    def test_a_canceled_task_is_told(self):
        began.clear(), stopped.clear()
        job = self.client.submit(long, None)
        self.assertTrue(began.wait(20))
        while not (said := job.status().steps[0].progress)[0]:
            pass
        self.assertEqual((3, 7, "still"), said)
        lines = self.client.call("ListLogs", {"id": job.id, "wait_ms": 4000})["entries"]
        self.assertIn("it is long", str(lines))
        job.cancel()
        self.assertTrue(stopped.wait(20))
        self.assertEqual("canceled", stopped.cause)

    def test_a_time_limit_is_told(self):
        stopped.clear()
        limited = Task("py.long", long.run, timeout=0.2, retry=Retry(attempts=1))
        with self.assertRaises(JobFailed):
            self.client.submit(limited, None).result(20)
        self.assertEqual("timeout", stopped.cause)

    def test_a_worker_alone_says_so_and_stops(self):
        with socket.socket() as closed:  # bound, and listening to nobody
            closed.bind(("127.0.0.1", 0))
            with Client(f"127.0.0.1:{closed.getsockname()[1]}") as client, mock.patch("fanfold._worker._ALONE", 0.0):
                with self.assertLogs("fanfold", "WARNING") as said:
                    worker = Worker(client, [same])
                    thread = threading.Thread(target=worker.run)
                    thread.start()
                    while not said.output:
                        thread.join(0.01)
                    worker.stop()
                    thread.join(20)
                self.assertFalse(thread.is_alive())
                self.assertIn("cannot reach a leader", said.output[0])

    def test_a_refused_worker_raises(self):
        with Client(namespace="n") as client:
            worker = Worker(client, [same], worker_name="w" * 5000)
            with self.assertRaises(Invalid):
                worker.run()

    def test_a_worker_that_cannot_work_says_so(self):
        for make in (lambda: Worker(self.client, []), lambda: Worker(self.client, [Task("a")]), lambda: Worker(self.client, [same], slots={"q": 0})):
            with self.assertRaises(Invalid):
                make()


if __name__ == "__main__":
    unittest.main()
