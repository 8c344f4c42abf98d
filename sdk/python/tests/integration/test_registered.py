"""Starting by name what a worker has registered."""

import pytest
import sample

from fanfold import NotFound, Registered


def test_it_is_listed_started_and_scheduled(fanfold_worker, fanfold_client):
    assert sample.add.delay(1).get(60) == 11  # the worker has connected
    (add,) = (w for w in fanfold_client.workflows() if w.name == sample.add.name)
    value = {"x": 2}
    assert fanfold_client.submit(add, value).result(60) == 12
    fanfold_client.schedules.set("yearly", add, value, cron="@yearly")
    assert fanfold_client.schedules.trigger("yearly").result(60) == 12
    with pytest.raises(NotFound, match="did you mean"):
        fanfold_client.submit(Registered(add.name + "s"))
