"""Finds an application's App and tasks by importing its modules."""

from __future__ import annotations

import importlib
import importlib.util
from collections.abc import Sequence
from types import ModuleType
from typing import Any

from . import _django
from ._app import App, apps, current_app
from ._errors import Invalid
from ._task import Task


def discover(targets: Sequence[str]) -> tuple[App, list[Task[Any, Any]]]:
    """Each target is a module, a package with a `tasks` module, or `module:app`."""
    modules: list[ModuleType] = []
    chosen = None
    for target in targets:
        _django.set_up()  # before any import of models; an earlier target may have configured it
        path, _, attribute = target.partition(":")
        module = importlib.import_module(path)
        modules.append(module)
        if hasattr(module, "__path__") and importlib.util.find_spec(path + ".tasks"):
            _django.set_up()
            modules.append(importlib.import_module(path + ".tasks"))
        if attribute and not isinstance(chosen := getattr(module, attribute, None), App):
            raise Invalid(f"{target} is not a fanfold.App")
    django = _django.set_up()
    if chosen is None and len(apps) > 1:
        raise Invalid("the modules create several apps: choose one with MODULE:NAME")
    app = chosen if isinstance(chosen, App) else current_app()
    if django:
        _django.integrate(app.hooks)
    tasks = [t.definition for t in app.tasks]
    # type(), because isinstance would evaluate lazy objects such as Django's settings.
    tasks += [t for m in modules for t in vars(m).values() if type(t) is Task and t.run]
    if not tasks:
        raise Invalid(f"there are no tasks in {', '.join(targets)}")
    return app, tasks
