"""Writes random tables with pyarrow, DuckDB and Python's csv and json modules.

usage: tables.py DIRECTORY TABLES ROWS

N.want.json has the rows of table N as strings, and each other N.* file has them as one tool writes
them. The files next to this script are the output of `tables.py . 1 12`.
"""

import csv
import datetime
import json
import random
import sys
from typing import Any

import duckdb
import pyarrow
import pyarrow.csv

PARTS = ['"', '""', ",", ";", "\t", "\n", "\r\n", " ", "|", "\\", "null", "007", "é", "日本", "😀", "text"]
SCHEMA = pyarrow.schema(
    [("id", "int64"), ("text", "string"), ("unread", "string"), ("count", "int64"), ("big", "uint64"),
     ("ratio", "float64"), ("flag", "bool"), ("day", "date32"), ("at", pyarrow.timestamp("us"))]
)


def random_row(r: random.Random, n: int) -> dict[str, Any]:
    def text() -> str:
        return "".join(r.choices(PARTS, k=r.randrange(6)))

    at = datetime.datetime(1000, 1, 1) + datetime.timedelta(microseconds=r.randrange(28 * 10**16))
    nullable = {
        "count": r.choice([0, -(2**63), 2**63 - 1, r.randrange(-(10**6), 10**6)]),
        "big": r.randrange(2**64),
        "ratio": r.choice([float("nan"), float("-inf"), 5.0, r.uniform(-1, 1) * 10 ** r.randrange(-30, 30)]),
        "flag": r.random() < 0.5,
        "day": at.date(),
        "at": at,
    }
    return {"id": n, "text": text(), "unread": text()} | {k: v if r.random() < 0.8 else None for k, v in nullable.items()}


def write(prefix: str, rows: list[dict[str, Any]], r: random.Random) -> None:
    with open(f"{prefix}.want.json", "w", encoding="utf-8") as f:
        json.dump([{k: str(v) for k, v in row.items() if v is not None} for row in rows], f)
    with open(f"{prefix}.python.jsonl", "w", encoding="utf-8") as f:
        f.writelines(json.dumps(row, default=str) + "\n" for row in rows)
    table = pyarrow.Table.from_pylist(rows, SCHEMA)
    for extension, delimiter in ("csv", r.choice(",,;|")), ("tsv", "\t"):
        with open(f"{prefix}.python.{extension}", "w", newline="", encoding=r.choice(["utf-8", "utf-8-sig", "utf-16"])) as f:
            quoting = r.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL, csv.QUOTE_NONNUMERIC])
            w = csv.DictWriter(f, SCHEMA.names, delimiter=delimiter, quoting=quoting, lineterminator=r.choice(["\n", "\r\n", "\r"]))
            w.writeheader()
            w.writerows(rows)
        pyarrow.csv.write_csv(table, f"{prefix}.pyarrow.{extension}", pyarrow.csv.WriteOptions(delimiter=delimiter))
        duckdb.from_arrow(table).write_csv(f"{prefix}.duckdb.{extension}", sep=delimiter)
    duckdb.register("t", table)
    duckdb.sql(f"COPY t TO '{prefix}.duckdb.jsonl' (FORMAT json)")


for number in range(int(sys.argv[2])):
    source = random.Random(number)
    write(f"{sys.argv[1]}/{number}", [random_row(source, n) for n in range(int(sys.argv[3]))], source)
