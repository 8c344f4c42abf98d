from fanfold import App, Permanent, Retry, current

app = App()


@app.task(name="words.count", retry=Retry(attempts=5, first=1.0))
def count(text: str) -> int:
    if not text.strip():
        raise Permanent("there is no word")
    current().log(f"{len(text)} characters")
    return len(text.split())


@app.task(name="words.total")
def total(counts: list[int]) -> int:
    return sum(counts)


@app.task(name="words.slow", queue="slow", time_limit=600)
def slow(texts: list[str]) -> int:
    words = 0
    for i, text in enumerate(texts):
        current().progress(i, len(texts), text[:20])
        current().sleep(0.01)  # raises Stopped if the job is canceled
        words += len(text.split())
    return words


if __name__ == "__main__":
    app.worker(slots={"default": 8, "slow": 2}).run()
