"""Runs one attempt in the calling thread or event loop, and determines its outcome."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import functools
import inspect
import json
import logging
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

from ._client import Client
from ._context import Context, Discard, NoEffect, Permanent, running
from ._errors import Error, Invalid, Unavailable
from ._event_loop import Scope
from ._expiry import retry_has_expired
from ._hooks import Hooks
from ._host import routed
from ._numbers import exact_value_of
from ._outcome import DIRECTIVES, RELEASE, UNSTARTED, Outcome, failure
from ._output import flush
from ._retry import matches
from ._sent_by_name import complete_failure
from ._task import Task
from ._values import document, value_of

_log = logging.getLogger("fanfold")
_POLICY_TIMEOUT = 2.0

Message = dict[str, Any]


class _Ended(Exception):
    """The attempt has its outcome before the function has started."""

    def __init__(self, outcome: Outcome) -> None:
        self.outcome = outcome


class Caller:
    """Calls a task's function. A pool process overrides this to make the call interruptible."""

    def call(self, function: Callable[[Any], Any], value: Any) -> Any:
        return function(value)

    def wait(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run(coroutine)


_DIRECT = Caller()


class Runner:
    def __init__(self, client: Client, tasks: Mapping[str, Task[Any, Any]], hooks: Hooks) -> None:
        self.client, self.tasks, self.hooks = client, tasks, hooks
        self._packages = {_package(task) for task in tasks.values()}
        self.coroutines = {name for name, t in tasks.items() if inspect.iscoroutinefunction(t.run)}
        self._job_policies = functools.lru_cache(maxsize=16)(self._read_policies)

    def run(self, message: Message, context: Context, caller: Caller = _DIRECT) -> Outcome:
        token = running.set(context)
        try:
            function, value = self._function(message), self._input(message)
            doc = b"null"  # if a hook swallows the error
            with contextlib.ExitStack() as hooks:
                for hook in self.hooks._around:
                    hooks.enter_context(hook(context))
                result = caller.call(function, value)
                if inspect.iscoroutine(result):
                    result = caller.wait(self._await(result, context))
                doc = _document(result)
            _discard_if_stopped(context)
            return {"result": doc}
        except BaseException as e:  # even SystemExit ends the attempt, not the worker
            return self._failed(e, context)
        finally:
            running.reset(token)
            flush()

    async def run_async(self, message: Message, context: Context) -> Outcome:
        """Like run, on a loop that other tasks share. Calls to the cluster must not block it."""
        running.set(context)
        try:
            function = self._function(message)
            value = (
                await asyncio.to_thread(self._input, message)
                if message.get("large")
                else self._input(message)
            )
            doc = b"null"  # if a hook swallows the error
            with contextlib.ExitStack() as hooks:
                for hook in self.hooks._around:
                    hooks.enter_context(hook(context))
                doc = _document(await self._await(function(value), context))
            _discard_if_stopped(context)
            return {"result": doc}
        except BaseException as e:
            return await asyncio.to_thread(self._failed, e, context)
        finally:
            flush()

    async def _await(self, coroutine: Coroutine[Any, Any, Any], context: Context) -> Any:
        try:
            async with contextlib.AsyncExitStack() as hooks:
                for hook in self.hooks._around_async:
                    await hooks.enter_async_context(hook(context))
                async with Scope(context.task, self._packages):
                    return await coroutine
        finally:
            coroutine.close()  # if a hook failed, it was never started

    def _function(self, message: Message) -> Callable[[Any], Any]:
        task = self.tasks.get(message.get("kind", ""))
        if task is None or task.run is None:
            raise _Ended(UNSTARTED)
        if int(message.get("attempt", 1)) > 1 and retry_has_expired(message):
            raise Discard("the task expired before its retry")
        return task.run

    def _input(self, message: Message) -> Any:
        try:
            if message.get("large"):
                ask = {
                    "id": message["job"],
                    "namespace": self.client.namespace,
                    "task": message["task"],
                }
                timeout = self.client.timeout
                doc = routed(lambda: self.client.nodes.read(ask, timeout), timeout)
            else:
                doc = base64.b64decode(message.pop("input", ""))
        except Unavailable as e:  # it has taken the client's whole timeout, so this cannot spin
            _log.warning("releasing job %s, whose input is unavailable: %s", message["job"], e)
            raise _Ended(UNSTARTED) from e
        except Error as e:
            raise _Ended(failure(e)) from e
        try:
            typed = self.tasks[message["kind"]]._parameters is not None
            return exact_value_of(doc) if typed else value_of(doc)
        except Invalid as e:
            raise NoEffect(str(e)) from None

    def _failed(self, e: BaseException, context: Context) -> Outcome:
        outcome = self._outcome_of(e, context)
        failed = outcome.get("failure")
        if not failed or failed["permanent"] or failed["discard"]:
            return outcome
        if context._sent_by_name and not failed["snooze"]:
            complete_failure(failed, self.tasks[context.task], context)
        return outcome

    def _outcome_of(self, e: BaseException, context: Context) -> Outcome:
        if isinstance(e, _Ended):
            return e.outcome
        stop = context._stop
        if isinstance(e, asyncio.CancelledError) and stop.cause:
            canceled, e = e, stop.error()
            e.__cause__ = canceled
        if stop.seen and stop.cause != "timeout" and not isinstance(e, (Permanent, Discard)):
            return RELEASE  # the task did as it was told
        timeout = stop.cause == "timeout"
        permanent = discard = False
        exhausted = isinstance(e, Permanent) and e._exhausted
        if not isinstance(e, DIRECTIVES):
            try:
                permanent, discard = self._classify(e, context)
                exhausted = not permanent and not self._is_retried(e, context)
            except Exception:
                _log.exception("could not apply the retry policy of task %s", context.task)
        outcome = failure(e, timeout=timeout, permanent=permanent or exhausted, discard=discard)
        if isinstance(e, NoEffect) and not context._host.stored:  # a checkpoint records an effect
            outcome["failure"]["no_effect"] = True
        if exhausted and not discard:
            # Without the limit, a cluster below version 12 would take the error for a rejection.
            outcome["failure"]["max_attempts"] = 1
        return outcome

    def _is_retried(self, e: BaseException, context: Context) -> bool:
        kinds = self.tasks[context.task].retry.retry_on
        return kinds is None or matches(e, kinds)

    def _classify(self, e: BaseException, context: Context) -> tuple[bool, bool]:
        """Whether an error is declared as permanent, and whether it discards the job.

        The cluster compares only exact names. Subclasses are matched here, both for the worker's
        declaration and for the policy that the job was submitted with.
        """
        declared = self.tasks[context.task].retry
        try:
            submitted = self._job_policies(context.job).get((context.step, context.task), {})
        except Error:
            submitted = {}
        permanent = matches(e, [*declared.permanent_on, *submitted.get("permanent_on", ())])
        return permanent, matches(e, [*declared.discard_on, *submitted.get("discard_on", ())])

    def _read_policies(self, job: str) -> dict[tuple[str, str], dict[str, Any]]:
        ask = {"id": job, "namespace": self.client.namespace, "graph": True}
        steps = json.loads(self.client.nodes.read(ask, _POLICY_TIMEOUT))["steps"]
        return {
            (s["name"], s.get("task", "")): s.get("options", {}).get("retry", {}) for s in steps
        }


def _discard_if_stopped(context: Context) -> None:
    """Raises the stop that a task has seen before it returned, since its work may be unfinished."""
    stop = context._stop
    if stop.raised or (stop.seen and stop.cause != "canceled"):
        raise stop.error()


def _package(task: Task[Any, Any]) -> str:
    """The top-level package that defines a task."""
    module = task._parameters.module if task._parameters else getattr(task.run, "__module__", "")
    return (module or "").partition(".")[0]


def _document(result: Any) -> bytes:
    try:
        return document(result, "the result")
    except Invalid as e:  # another attempt would repeat the work and fail here again
        raise Permanent(str(e)) from e
