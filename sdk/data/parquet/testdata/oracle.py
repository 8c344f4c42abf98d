"""Writes and reads Parquet files with pyarrow and DuckDB, as a reference for the Go tests.

    oracle.py random DIR COUNT    writes random tables with both
    oracle.py fixture FILE        writes the fixture of conversions
    oracle.py pyarrow FILE...     prints the rows of each file as a line of JSON
    oracle.py duckdb FILE...      the same, read by DuckDB
"""

import datetime
import decimal
import json
import os
import random
import struct
import sys
import uuid
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq

NANOS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
types = pa.types


def is_list(t: pa.DataType) -> bool:
    return types.is_list(t) or types.is_large_list(t) or types.is_fixed_size_list(t)


def canonical(s: pa.Scalar) -> Any:
    """Spells a value as canonical in oracle_test.go does."""
    t = s.type
    if not s.is_valid:
        return None
    if types.is_dictionary(t):
        return canonical(s.value)
    if types.is_map(t):
        return {str(e[0].as_py()): canonical(e[1]) for e in s.values}
    if is_list(t):
        return [canonical(e) for e in s.values]
    if types.is_struct(t):
        return {f.name: canonical(s[i]) for i, f in enumerate(t)}
    if types.is_timestamp(t):
        return "time %d %d" % divmod(s.value * NANOS[t.unit], 10**9)
    if types.is_date32(t):
        return "time %d 0" % (s.value * 86400)
    if types.is_time(t) or types.is_duration(t):
        return "duration %d" % (s.value * NANOS[t.unit])
    v = s.as_py()
    if isinstance(v, float):
        return "NaN" if v != v else "float " + struct.pack(">d", v).hex()
    if isinstance(v, decimal.Decimal):
        return "decimal " + format(v, "f")
    if isinstance(v, bytes):
        return "bytes " + v.hex()
    if isinstance(v, (str, uuid.UUID)):
        return "string " + str(v)
    return v if isinstance(v, bool) else "int %d" % v


def dump(table: pa.Table) -> None:
    columns = {name: [canonical(s) for s in table[name]] for name in table.column_names}
    print(json.dumps([dict(zip(columns, row)) for row in zip(*columns.values())]))


LEAVES = [
    pa.bool_(), pa.int8(), pa.int16(), pa.int32(), pa.int64(), pa.uint8(), pa.uint16(), pa.uint32(),
    pa.uint64(), pa.float32(), pa.float64(), pa.string(), pa.binary(), pa.date32(), pa.time64("us"),
    pa.decimal128(9, 2), pa.decimal128(18, 0), pa.decimal128(38, 10), pa.timestamp("us"),
    pa.timestamp("ms"), pa.timestamp("ns"),
]
ARROW_ONLY = [
    pa.float16(), pa.binary(3), pa.binary(16), pa.decimal256(70, 69), pa.time32("ms"), pa.time64("ns"),
    pa.duration("s"), pa.duration("ms"), pa.duration("us"), pa.duration("ns"),
]


def random_type(r: random.Random, leaves: list[pa.DataType], depth: int) -> pa.DataType:
    shape = r.randrange(7) if depth else -1
    if shape == 0:
        return pa.list_(random_type(r, leaves, depth - 1))
    if shape == 1:
        return pa.map_(r.choice([pa.string(), pa.int32()]), random_type(r, leaves, depth - 1))
    if shape == 2:
        return pa.struct([(f"f{i}", random_type(r, leaves, depth - 1)) for i in range(r.randint(1, 3))])
    return r.choice(leaves)


def random_value(r: random.Random, t: pa.DataType, nulls: float) -> Any:
    def between(low: int, high: int) -> int:
        return r.choice([low, high, 0, 1, r.randint(low, high), r.randint(low, high)])

    if types.is_null(t) or r.random() < nulls:
        return None
    if types.is_map(t):
        keys = dict.fromkeys(random_value(r, t.key_type, 0) for _ in range(r.randrange(4)))
        return [(k, random_value(r, t.item_type, nulls)) for k in keys]
    if is_list(t):
        return [random_value(r, t.value_type, nulls) for _ in range(r.randrange(4))]
    if types.is_struct(t):
        return {f.name: random_value(r, f.type, nulls) for f in t}
    if types.is_boolean(t):
        return r.random() < 0.9
    if types.is_integer(t):
        low = -(1 << t.bit_width - 1) if types.is_signed_integer(t) else 0
        return between(low, low + (1 << t.bit_width) - 1)
    if types.is_floating(t):
        return struct.unpack({16: "e", 32: "f", 64: "d"}[t.bit_width], r.randbytes(t.byte_width))[0]
    if types.is_decimal(t):
        limit = 10 ** r.choice([1, t.precision]) - 1
        return decimal.Decimal(f"{between(-limit, limit)}e-{t.scale}")
    if types.is_date32(t):
        return between(-719162, 2932896)
    if types.is_timestamp(t) and t.unit != "ns":
        return between(-62135596800 * 10**9 // NANOS[t.unit], 253402300800 * 10**9 // NANOS[t.unit] - 1)
    if types.is_time(t):
        return between(0, 86400 * 10**9 // NANOS[t.unit] - 1)
    if types.is_timestamp(t) or types.is_duration(t):
        return between(-(2**62) // NANOS[t.unit], 2**62 // NANOS[t.unit])
    if types.is_string(t):
        return "".join(r.choices('ab "\n\0é😀', k=r.randrange(5)))
    return r.randbytes(t.byte_width if types.is_fixed_size_binary(t) else r.randrange(5))


def write_random(directory: str, seed: int) -> None:
    r, path = random.Random(seed), f"{directory}/{seed}.parquet"
    by_duckdb, int96 = seed % 3 == 0, seed % 6 == 1
    leaves = LEAVES if by_duckdb else LEAVES + ARROW_ONLY
    if int96:  # compared in microseconds
        leaves = [t for t in leaves if t != pa.timestamp("ns")]
    rows, columns = r.choice([1, 40, 300, 2500 if by_duckdb else 0]), {}
    for i in range(8):
        t, nulls = random_type(r, leaves, 3), r.choice([0, 0.02, 0.3, 0.95])
        columns[f"c{i}"] = pa.array([random_value(r, t, nulls) for _ in range(rows)], t)
    if not by_duckdb:
        columns["none"] = pa.nulls(rows)
    table = pa.table(columns)
    # The table itself is the reference: pyarrow cannot read every file that it or DuckDB writes.
    with pa.ipc.new_file(path + ".arrow", table.schema) as source:
        source.write_table(table)
    if by_duckdb:
        options = f"compression {r.choice(['snappy', 'zstd', 'gzip'])}, parquet_version {r.choice(['v1', 'v2'])}"
        db = duckdb.connect()
        db.register("t", table)
        db.execute(f"copy t to '{path}' (row_group_size 2048, {options})")
        return
    pq.write_table(
        table, path, row_group_size=r.choice([17, 1000]), data_page_size=r.choice([1, 1 << 20]),
        write_batch_size=r.choice([7, 1024]), data_page_version=r.choice(["1.0", "2.0"]),
        compression=r.choice(["none", "snappy", "gzip", "zstd", "brotli", "lz4"]),
        use_dictionary=r.random() < 0.5, use_compliant_nested_type=r.random() < 0.5,
        store_decimal_as_integer=r.random() < 0.5, use_deprecated_int96_timestamps=int96,
    )


def write_fixture(path: str) -> None:
    """Writes a value and a null in each column."""
    money = decimal.Decimal("-12.34")
    values = {
        "spark": (datetime.datetime(2024, 3, 5, 10, 30), pa.timestamp("us")),
        "forever": (datetime.date(9999, 12, 31), pa.date32()),
        "beyond": (2**31 - 1, pa.date32()),
        "u32": (4_000_000_000, pa.uint32()),
        "u64": (2**64 - 1, pa.uint64()),
        "minus": (-5, pa.int32()),
        "half": (1.5, pa.float16()),
        "huge": (1e300, pa.float64()),
        "price": (money, pa.decimal128(9, 2)),
        "clock": (3723000, pa.time32("ms")),
        "took": (1500, pa.duration("us")),
        "prices": ([("a", money)], pa.map_(pa.string(), pa.decimal128(10, 2))),
        "items": ([{"n": 300}, None], pa.list_(pa.struct([("n", pa.int32())]))),
        "ID": (1, pa.int64()),
        "id": (2, pa.int64()),
    }
    table = pa.table({name: pa.array([v, None], t) for name, (v, t) in values.items()})
    pq.write_table(table, path, use_deprecated_int96_timestamps=True, use_compliant_nested_type=False, write_statistics=False)


def main(command: str, *args: str) -> None:
    if command == "random":
        for seed in range(int(args[1])):
            write_random(args[0], seed)
    elif command == "fixture":
        write_fixture(args[0])
    elif command == "pyarrow":
        for path in args:
            if os.path.exists(path + ".arrow"):
                dump(pa.ipc.open_file(path + ".arrow").read_all())
            else:
                dump(pq.ParquetFile(path, coerce_int96_timestamp_unit="us").read())
    else:
        for path in args:
            dump(pa.table(duckdb.read_parquet(path)))


main(*sys.argv[1:])
