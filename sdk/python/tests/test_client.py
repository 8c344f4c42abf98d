"""The client against a node at FANFOLD_ADDR, where nobody works. docs/checks/python_test.go starts one."""

import os
import socket
import unittest
from datetime import datetime, timedelta, timezone
from unittest import mock

from fanfold import (
    Client, Error, Exists, Invalid, JobCanceled, NotEnded, NotFound, OutcomeUnknown, Retry, Task, TooLarge, Unavailable, WaitOver, Workflow, new_id,
)


class ClientTest(unittest.TestCase):
    def setUp(self):
        self.client = Client(timeout=10)
        self.addCleanup(self.client.close)

    def test_a_job_is_submitted_once_with_its_key(self):
        first = self.client.submit("idle", {"n": 1}, key="once")
        again = self.client.submit("idle", {"n": 1}, key="once")
        self.assertEqual((first.id, False, True), (again.id, first.existing, again.existing))

    def test_a_list_continues_after_an_empty_page(self) -> None:
        job = self.client.call("GetJob", {"id": self.client.submit("idle").id})["job"]
        pages = [{"nextPageToken": "t"}, {"jobs": [job]}]
        with mock.patch.object(self.client, "_read", side_effect=pages) as read:
            self.assertEqual([job["id"]], [found.id for found in self.client.jobs()])
        asked = [(call.args[1].get("allow_partial"), call.args[1]["page_token"]) for call in read.call_args_list]
        self.assertEqual([(True, ""), (True, "t")], asked)

    def test_what_waits_has_not_ended(self):
        job = self.client.submit("idle", delay=timedelta(hours=1), headers={"tenant": "a\nb"}, priority=0)
        status = job.status()
        self.assertEqual(("RUNNING", False, {"tenant": "a\nb"}), (status.state, status.ended, status.headers))
        self.assertGreater(status.starts, datetime.now(timezone.utc) + timedelta(minutes=50))
        with self.assertRaises(NotEnded):
            job.result(0)
        with self.assertRaises(WaitOver):
            job.result(0.05)

    def test_a_canceled_job_has_no_result(self):
        job = self.client.submit(Task("idle", queue="q", timeout=5, retry=Retry(attempts=2, first=0.5)), 1)
        job.cancel('not "now"')
        with self.assertRaises(JobCanceled) as e:
            job.result()
        self.assertIn('not "now"', str(e.exception))

    def test_any_call_of_the_api_can_be_made(self):
        self.client.submit(Task("idle", queue="slow"), None)  # a queue is there when something has named it
        self.client.call("PauseQueue", {"name": {"queue": "slow"}})
        self.assertTrue(self.client.call("GetQueue", {"name": {"queue": "slow"}})["queue"]["paused"])

    def test_a_signal_is_kept_for_who_will_wait(self):
        self.assertIsNone(self.client.signal("paid", {"amount": 30}, about=7, key="m1", by="bank"))
        self.assertIsNone(self.client.signal("paid", about="7"))
        job = self.client.submit("idle")
        with self.assertRaises(Error) as e:
            job.signal("paid")
        self.assertIn("waits for no signal", str(e.exception))
        with self.assertRaises(Invalid):
            self.client.signal("paid")

    def test_a_unique_key_refuses_the_next(self):
        self.client.submit("idle", unique={"key": "u"})
        with self.assertRaises(Exists):
            self.client.submit("idle", unique={"key": "u", "on_conflict": "reject"})

    def test_jobs_are_filtered_by_activity_queue_key_and_time(self):
        queue, now = new_id(), datetime.now(timezone.utc)
        pending = self.client.submit(Task("idle", queue=queue), partition="acme")
        later = self.client.submit(Task("other", queue=queue), delay=3600)
        for match, want in [
            ({"state": "PENDING"}, [pending]),
            ({"state": "SCHEDULED"}, [later]),
            ({"task": "other", "since": now - timedelta(minutes=5)}, [later]),
            ({"partition": "acme"}, [pending]),
            ({"until": now - timedelta(minutes=5)}, []),
        ]:
            self.assertEqual([j.id for j in want], [j.id for j in self.client.jobs(queue=queue, **match)], match)
        status = pending.status()
        self.assertEqual(("RUNNING", "PENDING", queue, "acme"), (status.state, status.activity.state, status.queue, status.partition))

    def test_many_jobs_travel_together(self):
        jobs = self.client.submit_many("idle", range(2500))
        self.assertEqual(2500, len({j.id for j in jobs}))

    @unittest.skipUnless(hasattr(os, "fork"), "this system does not fork")
    def test_a_child_has_its_own_connections(self):
        self.client.submit("idle")
        mine = self.client.nodes._idle
        self.assertTrue(mine)
        child = os.fork()
        if child == 0:
            os._exit(0 if not self.client.nodes._idle and self.client.submit("idle").status().state == "RUNNING" else 1)
        self.assertEqual(0, os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        self.client.submit("idle")

    def test_errors_have_the_codes_of_the_api(self):
        for code, kind, call in (
            ("NOT_FOUND", NotFound, lambda: self.client.get(new_id())),
            ("INVALID", Invalid, lambda: self.client.get("x")),
            ("INVALID", Invalid, lambda: self.client.call("SubmitJobs", {"jbos": []})),
        ):
            with self.assertRaises(kind) as e:
                call()
            self.assertEqual(code, e.exception.code)

    def test_what_is_wrong_is_not_sent(self):
        nobody = Client("127.0.0.1:1", timeout=0.1)
        flow = Workflow("w")
        for kind, call in (
            (Invalid, lambda: nobody.submit("a b")),
            (Invalid, lambda: nobody.submit("a", float("nan"))),
            (Invalid, lambda: nobody.submit("a", "\ud800")),
            (Invalid, lambda: nobody.submit("a", object())),
            (TooLarge, lambda: nobody.submit("a", "x" * (64 << 20))),
            (Invalid, lambda: nobody.submit("a", delay=-1)),
            (Invalid, lambda: nobody.submit("a", delay=float("inf"))),
            (Invalid, lambda: nobody.submit("a", at=datetime.now())),
            (Invalid, lambda: nobody.submit("a", priority=10)),
            (Invalid, lambda: nobody.submit("a", dealy=1)),
            (Invalid, lambda: nobody.submit("a", key=1)),
            (Invalid, lambda: nobody.submit("a", headers={"a": 1})),
            (Invalid, lambda: nobody.submit("a", headers=["a"])),
            (Invalid, lambda: nobody.submit(flow)),
            (Invalid, lambda: flow.step("a", [flow.input])),
            (Invalid, lambda: Client("localhost")),
            (Invalid, lambda: Client("http://h:1/path?query")),
        ):
            with self.assertRaises(kind):
                call()

    def test_a_node_that_is_down_is_passed_over(self):
        from fanfold._wire import Nodes

        here = Nodes(None, None).pick()
        with socket.socket() as closed:  # bound, and listening to nobody
            closed.bind(("127.0.0.1", 0))
            down = f"127.0.0.1:{closed.getsockname()[1]}"
            for _ in range(5):  # the first to ask is drawn by chance
                with Client([down, here], timeout=10) as client:
                    client.submit("idle")
            with Client(down, timeout=0.2) as client, self.assertRaises(Unavailable) as e:
                client.submit("idle")
            self.assertNotIsInstance(e.exception, OutcomeUnknown)

    def test_who_does_not_answer_leaves_the_outcome_open(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            with Client(f"127.0.0.1:{silent.getsockname()[1]}", timeout=0.2) as client:
                with self.assertRaises(OutcomeUnknown):
                    client.submit("idle")
                with self.assertRaises(Error) as e:
                    client.get(new_id())
                self.assertNotIsInstance(e.exception, OutcomeUnknown)


if __name__ == "__main__":
    unittest.main()
