"""A Django application in one file: settings, tasks and a view."""

import asyncio
import ctypes
import os
import resource

from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import JsonResponse
from django.urls import path

from fanfold import current, shared_task

SECRET_KEY = "only for this test"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "webapp"
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db", "CONN_MAX_AGE": 600}}
leaked = []


def record(n: int) -> list[int]:
    with connection.cursor() as cursor:
        cursor.execute("select %s", [n])
        return [cursor.fetchone()[0], current().attempt, os.getpid()]


@shared_task
def compute(n: int) -> list[int]:
    pow(7, 200_000)  # one C call that holds the GIL
    return record(n)


@shared_task
def leak(n: int) -> list[int]:
    leaked.append(b"x" * (40 << 20))
    return record(n)


@shared_task
async def fetch(n: int) -> list[int]:
    await asyncio.sleep(0.2)
    return [n, current().attempt, os.getpid()]


@shared_task
def crash(n: int) -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    ctypes.string_at(0)


def submit(request, kind, n):
    return JsonResponse({"id": globals()[kind].delay(n).id})


urlpatterns = [path("<kind>/<int:n>", submit)]


def application():
    return get_wsgi_application()
