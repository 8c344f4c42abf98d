from decimal import Decimal

from shop import Item, cost

from fanfold.testing import task_context


def test_directly():
    with task_context(attempt=2) as seen:
        assert cost(Item(Decimal(2), 3)) == 6
    assert seen.logs == []


def test_against_a_node(fanfold_worker):
    assert cost.delay(Item(Decimal(2), 3)).get(timeout=30) == 6
