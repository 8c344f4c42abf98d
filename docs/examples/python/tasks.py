from fanfold import Client, Permanent, Retry, Worker, current, task


@task("words.count", retry=Retry(attempts=5, first=1.0))
def count(text: str) -> int:
    if not text.strip():
        raise Permanent("there is no word")
    current().log(f"{len(text)} characters")
    return len(text.split())


@task("words.total")
def total(counts: list[int]) -> int:
    return sum(counts)


@task("words.slow", queue="slow", timeout=600)
def slow(texts: list[str]) -> int:
    words = 0
    for i, text in enumerate(texts):
        current().progress(i, len(texts), text[:20])
        current().sleep(0.01)  # raises Stopped if the job is canceled
        words += len(text.split())
    return words


if __name__ == "__main__":
    with Client() as client:
        Worker(client, [count, total, slow], slots={"default": 8, "slow": 2}).run()
