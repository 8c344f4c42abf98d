"""The worker's side of the protocol, without a node or a clock."""

import unittest
from unittest import mock

from fanfold._dispatcher import Dispatcher
from fanfold._lane import Lane
from fanfold._outcome import RELEASE, UNSTARTED
from fanfold._session import Session

IDENTITY = {"worker": "w", "kinds": [{"name": "a", "defaults": "{}"}], "isolate": True}


class SessionTest(unittest.TestCase):
    def connect(self, welcome, *may_overlap):
        """Opens a session with two slots, and assigns it an attempt for each mark."""
        self.pool = mock.Mock()
        self.work = Dispatcher({"q": Lane("q", 2, False)}, {}, 10.0, lambda *_: self.pool)
        self.session = Session(self.work, IDENTITY, 15.0)
        self.work.lock.acquire()
        self.addCleanup(self.work.lock.release)
        hello = self.session.hello()["hello"]
        self.session.welcome(welcome, 0.0)
        for i, mark in enumerate(may_overlap):
            self.work.assign({"fence": {"index": i}, "task": {}, "mayOverlap": mark}, "1", 0.0)
        return hello

    def reports(self):
        reports = self.session.next_message(float("inf"))["reports"]
        return [(r["fence"]["index"], r.get("lease_lost", False)) for r in reports]

    def test_at_the_end_of_the_lease_only_exclusive_attempts_are_interrupted(self):
        self.connect({}, True, False, True)
        ordinary, exclusive, _waiting = self.work.attempts.values()
        self.work.check_clocks(16.0)
        self.pool.stop.assert_called_once_with(exclusive, True)
        self.work._finished(exclusive, RELEASE)
        self.assertEqual([(2, False), (1, True)], self.reports())
        self.assertEqual([ordinary], list(self.work.attempts.values()))

    def test_an_attempt_whose_function_never_ran_has_lost_no_lease(self):
        self.connect({}, False)
        (attempt,) = self.work.attempts.values()
        self.work.check_clocks(16.0)
        self.work._finished(attempt, UNSTARTED)
        self.assertEqual([(0, False)], self.reports())

    def test_hellos_are_numbered_and_the_key_is_not_logged(self):
        with self.assertLogs("fanfold", "INFO") as logs:
            first = self.connect({"session": "4503599627370497", "id": "7"})
        second = self.session.hello()["hello"]
        self.assertEqual(("1", "2"), (first["sequence"], second["sequence"]))
        self.assertEqual("4503599627370497", second["session"])
        self.assertTrue(logs.output[0].endswith("session 7"))
