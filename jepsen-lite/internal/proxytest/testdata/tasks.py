"""A worker and a client for the proxy tests."""

import asyncio
import os
import sys
import time

from fanfold import App, AsyncClient, Client, Retry, Worker

app = App()


@app.task(name="python.hold", retry=Retry())
def hold(name: str) -> str:
    with open(name + ".starts", "a") as starts:
        starts.write("started\n")
    while not os.path.exists(name + ".done"):
        time.sleep(0.05)
    return name


@app.task(name="python.echo", retry=Retry())
def echo(text: str) -> str:
    return text


async def wait_async() -> None:
    async with AsyncClient() as client:
        job = await client.submit(echo, "async")
        assert await job.result() == "async"


if __name__ == "__main__":
    with Client() as client:
        if sys.argv[1] == "work":
            Worker(client, [hold, echo]).run()
        else:
            texts = [f"{i:2000}" for i in range(1000)] + ["x" * 3_000_000]
            jobs = client.submit_many(echo, texts)
            assert [job.result() for job in jobs[-3:]] == texts[-3:]
            asyncio.run(wait_async())
