"""The code of docs/python.md."""

from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal

from fanfold import App, Context, chord

app = App("shop")


@dataclass
class Item:
    price: Decimal
    quantity: int


@app.task
def cost(item: Item, discount: Decimal = Decimal(0)) -> Decimal:
    return item.price * item.quantity - discount


@app.task
async def total(costs: list[Decimal]) -> Decimal:
    return sum(costs, Decimal(0))


@app.hooks.around_task
def announce(context: Context) -> Iterator[None]:
    context.log("started")
    try:
        yield
    finally:
        context.log("finished")


def main() -> None:
    item = Item(Decimal("2.50"), quantity=4)
    print(cost.delay(item, discount=Decimal(1)).get(timeout=30))  # 9.00
    print(chord([cost.s(item), cost.s(item)], total.s()).delay().get(timeout=30))  # 20.00

    app.client.schedules.set("nightly", cost, item, cron="0 3 * * *", zone="Europe/Berlin")
    app.client.limits.set("rate", 10, per=60, task=cost)
