"""Declares tasks that take and return JSON as it is, without an App."""

from collections.abc import Callable
from typing import Any

from fanfold import Task


def task(name: str = "", **options: Any) -> Callable[[Callable[[Any], Any]], Task[Any, Any]]:
    return lambda function: Task(name or function.__name__, function, **options)
