//go:build full

package parquet

import (
	"fmt"
	"os"
	"testing"
)

func TestRead_RandomTablesOfPyarrowAndDuckDB(t *testing.T) {
	dir := t.TempDir()
	oracle(t, "random", dir, fmt.Sprint(*tables))
	compareWith(t, "pyarrow", dir)
}

func TestRead_ParquetTestingCorpus(t *testing.T) {
	dir := os.Getenv("PARQUET_TEST_DATA")
	if dir == "" {
		t.Skip("set PARQUET_TEST_DATA to a directory with data files of apache/parquet-testing")
	}
	compareWith(t, "pyarrow", dir)
}

func TestWrite_IsReadBackByPyarrowAndDuckDB(t *testing.T) {
	dir := writeAndReadBack(t)
	for _, program := range []string{"pyarrow", "duckdb"} {
		t.Run(program, func(t *testing.T) { compareWith(t, program, dir) })
	}
}
