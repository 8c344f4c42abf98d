"""Django's and SQLAlchemy's connections are reused within a process, and never shared."""

import pytest

SETTINGS = """
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db", "CONN_MAX_AGE": %d}}
INSTALLED_APPS = ["store"]
"""
DJANGO = """
import os
from django.db import connection
from django.db.backends.signals import connection_created
from fanfold import shared_task

opened = []
connection_created.connect(lambda **_: opened.append(os.getpid()), weak=False)
connection.ensure_connection()

@shared_task(name="query")
def query():
    connection.cursor().execute("select 1")
    return opened.count(os.getpid())
"""
SQLALCHEMY = """
import os
from sqlalchemy import create_engine, event, text
from sqlalchemy.orm import scoped_session, sessionmaker
from fanfold import App

app, opened = App(), []
engine = create_engine("sqlite:///db")
event.listen(engine, "connect", lambda *_: opened.append(os.getpid()))
Session = scoped_session(sessionmaker(engine))
engine.connect().close()
app.hooks.process_start(lambda: engine.dispose(close=False))

@app.hooks.around_task
def session(context):
    try:
        yield
    finally:
        Session.remove()

@app.task(name="query")
def query():
    idle = engine.pool.checkedout() == 0
    Session().execute(text("select 1"))
    return idle and opened.count(os.getpid())
"""


@pytest.mark.parametrize(("age", "opened"), [(600, [1, 1, 1]), (0, [1, 2, 3])])
def test_django(start_worker, fanfold_client, tmp_path, age, opened):
    (tmp_path / "store").mkdir()
    (tmp_path / "store" / "tasks.py").write_text(DJANGO)
    (tmp_path / "settings.py").write_text(SETTINGS % age)
    start_worker("-c", "1", module="settings", cwd=tmp_path, DJANGO_SETTINGS_MODULE="settings")
    assert [fanfold_client.submit("query").get(60) for _ in range(3)] == opened


def test_sqlalchemy(start_worker, fanfold_client, tmp_path):
    (tmp_path / "orm.py").write_text(SQLALCHEMY)
    start_worker("-c", "1", module="orm", cwd=tmp_path)
    assert [fanfold_client.submit("query").get(60) for _ in range(3)] == [1, 1, 1]
