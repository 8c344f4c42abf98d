"""The code of docs/migrate/celery.md. Its test also runs it on Celery, with the import changed."""

from fanfold import App, chain, chord, group

app = App("shop")
outages = {123: 1}


def do_processing(order_id):
    if outages.pop(order_id, 0):
        raise ConnectionError("the payment service is down")
    return f"order {order_id} is processed"


@app.task(bind=True, max_retries=3)
def process_order(self, order_id):
    try:
        return do_processing(order_id)
    except Exception as e:
        raise self.retry(exc=e, countdown=2**self.request.retries) from e


@app.task
def add(x, y):
    return x + y


@app.task
def mul(x, y):
    return x * y


@app.task
def xsum(numbers):
    return sum(numbers)


@app.task
def on_error(request, exc, traceback):
    print(f"{request.id} failed: {exc}")


def main():
    result = process_order.delay(order_id=123)
    print(result.get(timeout=30))

    print(chain(add.s(2, 2), add.s(4), mul.s(8))().get())  # 64
    print(group(add.s(i, i) for i in range(4))().get())  # [0, 2, 4, 6]
    print(group(add.s(3, 4), mul.s(3, 4))().get())  # [7, 12]
    header = [add.s(i, i) for i in range(100)]
    print(chord(header)(xsum.s().on_error(on_error.s())).get())  # 9900
