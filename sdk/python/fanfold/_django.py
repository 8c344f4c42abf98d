"""Sets Django up for a worker, and manages its connections as it does around requests."""

from __future__ import annotations

import importlib
import os
from collections.abc import AsyncIterator, Iterator

from ._context import Context
from ._hooks import Hooks


def set_up() -> bool:
    """Loads Django if DJANGO_SETTINGS_MODULE is set, and reports whether it is."""
    if not os.environ.get("DJANGO_SETTINGS_MODULE"):
        return False
    if not importlib.import_module("django.apps").apps.ready:
        importlib.import_module("django").setup()
    return True


def integrate(hooks: Hooks) -> None:
    """Imports the `tasks` module of each installed app, and adds the connection hooks."""
    importlib.import_module("django.utils.module_loading").autodiscover_modules("tasks")
    db = importlib.import_module("django.db")
    # Pool processes must not share the connections that the imports have opened.
    for connection in db.connections.all():
        connection.close()
        if getattr(connection, "_connection_pools", None):
            connection.close_pool()
    importlib.import_module("django.core.cache").close_caches()
    hooks.process_stop(db.connections.close_all)

    def recycle() -> None:
        db.reset_queries()
        db.close_old_connections()  # keeps healthy ones for CONN_MAX_AGE

    @hooks.around_task
    def around(_: Context) -> Iterator[None]:
        recycle()
        try:
            yield
        finally:
            recycle()

    # The async ORM runs its queries in another thread, which has its own connections.
    recycle_async = importlib.import_module("asgiref.sync").sync_to_async(recycle)

    @hooks.around_task
    async def around_async(_: Context) -> AsyncIterator[None]:
        await recycle_async()
        try:
            yield
        finally:
            await recycle_async()
