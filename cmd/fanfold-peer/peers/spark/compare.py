"""Times three jobs of docs/examples/classic beside Spark, and checks that the results are equal.

It needs Go, a running `fanfold dev`, and conda-forge's pyspark, openjdk and duckdb-cli.
"""

import hashlib
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as f

CLASSIC = Path(__file__).resolve().parents[4] / "docs/examples/classic"
WARM_UPS, ROUNDS = 2, 3


def text_of(rows: DataFrame) -> str:
    return "".join("\t".join(map(str, row)) + "\n" for row in rows.collect())


def terasort(spark: SparkSession) -> str:
    lines = spark.read.text("lines.txt")
    lines.orderBy(f.substring("value", 1, 10)).write.mode("overwrite").text("sorted")
    return "\n".join(map(str, sorted(Path("sorted").glob("part-*"))))


def q1(spark: SparkSession) -> str:
    schema = "ord int, qty int, price int, disc int, flag string, status string, ship string"
    items = spark.read.csv("items.csv", schema, header=True).where("ship <= '1998-09-02'")
    totals = map(f.expr, ["sum(qty)", "sum(price)", "sum(price * (100 - disc))", "count(*)"])
    return text_of(items.groupBy("flag", "status").agg(*totals).orderBy("flag", "status"))


def q3(spark: SparkSession) -> str:
    customers = spark.read.parquet("customers.parquet").where("segment = 'BUILDING'")
    orders = spark.read.parquet("orders.parquet").where("day < '1995-03-15'")
    items = spark.read.parquet("items.parquet").where("ship > '1995-03-15'")
    joined = customers.join(orders, "cust").join(items, "ord")
    revenue = joined.groupBy("ord").agg(f.expr("sum(price * (100 - disc)) net"))
    return text_of(revenue.orderBy(f.desc("net"), "ord").limit(10))


def digest(paths: Iterable[str]) -> str:
    """Covers the order of the keys and the set of lines, since Spark's sort is not stable."""
    keys, lines = hashlib.sha256(), 0
    for path in paths:
        with open(path, "rb") as file:
            for line in file:
                keys.update(line[:10])
                lines += hash(line)
    return f"{keys.hexdigest()} {lines}"


def compare(spark: SparkSession, job: Callable[[SparkSession], str], *flags: str) -> None:
    times = []
    for _ in range(WARM_UPS + ROUNDS):
        start = time.monotonic()
        theirs = job(spark)
        middle = time.monotonic()
        ours = subprocess.check_output(["./classic", *flags, job.__name__, "."], text=True)
        times.append((middle - start, time.monotonic() - middle))
    if job is terasort:
        theirs, ours = digest(theirs.splitlines()), digest(ours.splitlines())
    if ours != theirs:
        raise SystemExit(f"{job.__name__}: Spark returns\n{theirs}\nand Fanfold\n{ours}")
    a, b = map(statistics.median, zip(*times[WARM_UPS:], strict=True))
    print(f"{job.__name__}: Spark {a:.2f} s, Fanfold {b:.2f} s, ratio {b / a:.2f}", flush=True)


def main(directory: str) -> None:
    os.chdir(directory)
    os.environ.update(SCALE="25000", FANFOLD_DATA="store", SPARK_LOCAL_IP="127.0.0.1")
    subprocess.run(["duckdb", "-bail", "-f", CLASSIC / "inputs.sql"], check=True)
    subprocess.run(["go", "build", "-o", f"{directory}/classic"], cwd=CLASSIC, check=True)
    builder = SparkSession.Builder().master("local[*]").config("spark.driver.memory", "2g")
    builder.config("spark.ui.enabled", False).config("spark.ui.showConsoleProgress", False)
    with builder.getOrCreate() as spark, subprocess.Popen(["./classic", "worker"]) as worker:
        try:
            print("Spark", spark.version)
            compare(spark, terasort, "-names")
            compare(spark, q1)
            compare(spark, q3, "-parquet")
        finally:
            worker.kill()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(temporary)
