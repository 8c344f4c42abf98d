"""Prints as JSON the rows that DuckDB or Spark reads from Hive-style directories.

Usage: directories.py duckdb|pyspark DIR, where DIR has a directory for each layout.
"""

import importlib
import json
import os
import sys
from collections.abc import Iterable
from datetime import date

FORMATS = {"csv": "csv", "jsonl": "json", "parquet": "parquet"}
Rows = Iterable[tuple[int, date, str | None]]


def read_duckdb(root: str, layout: str) -> Rows:
    db = importlib.import_module("duckdb").connect(config={"autoinstall_known_extensions": False})
    query = f"select n, day, city from read_{FORMATS[layout]}(?) order by n"
    return list(db.execute(query, [f"{root}/{layout}/**/*.{layout}"]).fetchall())


def read_spark(root: str, layout: str) -> Rows:
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    builder = importlib.import_module("pyspark.sql").SparkSession.builder
    spark = builder.master("local[1]").config("spark.ui.enabled", "false").getOrCreate()
    rows = spark.read.load(f"{root}/{layout}", FORMATS[layout], header=True, inferSchema=True)
    return sorted(rows.select("n", "day", "city").collect())


def main() -> None:
    read = {"duckdb": read_duckdb, "pyspark": read_spark}[sys.argv[1]]
    tables = {}
    for layout in FORMATS:
        rows = read(sys.argv[2], layout)
        tables[layout] = [{"n": n, "day": f"{day.isoformat()}T00:00:00Z", "city": city} for n, day, city in rows]
    json.dump(tables, sys.stdout)


if __name__ == "__main__":
    main()
