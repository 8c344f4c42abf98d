"""The replacement for Celery's base= in docs/migrate/celery.md."""

import functools

from fanfold import App, Permanent, RetryAfter, Snooze

app = App("shop")


class Notify:
    def on_success(self, retval, task_id, args, kwargs):
        print("success", args, retval)

    def on_failure(self, exc, task_id, args, kwargs, einfo):
        print("failure", args, type(exc).__name__)


def with_callbacks(base, autoretry_for=()):
    def decorate(function):
        @functools.wraps(function)
        def run(self, *args, **kwargs):
            try:
                result = function(self, *args, **kwargs)
            except (RetryAfter, Snooze):
                raise
            except Exception as e:  # this is never a deploy or a termination
                retried = isinstance(e, tuple(autoretry_for)) and not isinstance(e, Permanent)
                if not retried or self.request.retries == self.max_retries:
                    cause = e.__cause__ if isinstance(e, Permanent) else None  # self.retry's exc
                    base().on_failure(cause or e, self.request.id, args, kwargs, None)
                raise
            base().on_success(result, self.request.id, args, kwargs)
            return result

        return run

    return decorate


@app.task(bind=True)
@with_callbacks(Notify)
def divide(self, x, y):
    return x / y
