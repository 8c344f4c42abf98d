"""The Python application of TestMembership: a module for a worker, and a client if it is run."""

import itertools
import os
import sys
import time

from fanfold import App

QUEUE = os.environ["SHOP_QUEUE"]
TIMEOUT = float(os.environ["SHOP_TIMEOUT"])

app = App("shop", timeout=TIMEOUT)


@app.task(name=QUEUE, queue=QUEUE)
def double(n: int) -> int:
    return 2 * n


def submit_forever() -> None:
    """Runs one job after another, and logs each outcome as the Go client does."""
    for n in itertools.count():
        try:
            result = double.delay(n).get(timeout=TIMEOUT)
            if result != 2 * n:
                raise ValueError(f"the result is {result}, want {2 * n}")
        except Exception as error:
            print(f"job failed: {error!r}", file=sys.stderr, flush=True)
        else:
            print("job finished", file=sys.stderr, flush=True)
        time.sleep(0.05)


if __name__ == "__main__":
    submit_forever()
