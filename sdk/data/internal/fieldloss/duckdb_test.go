//go:build full

package fieldloss_test

import (
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

var withDuckDB = flag.Bool("duckdb", false, "also read the outputs of TestValues with Python's duckdb")

// inSQL has a condition on the row for each sample that some layout keeps. A round trip cannot show
// that a file means the same to other programs.
var inSQL = map[string]string{
	"Large":     `Large::ubigint = 18446744073709551615`,
	"Float":     `"Float"::double = '-inf'::double`,
	"Text":      `"Text" = 'a,"b"' || chr(13) || chr(10) || chr(0) || ' é'`,
	"Nullable":  `Nullable = ''`,
	"Raw":       `if(typeof(Raw) = 'BLOB', Raw::blob, from_base64(Raw::text)) = 'abcd'::blob`,
	"Moment":    `epoch_us(Moment::timestamptz) = 1709283600123456`,
	"Wrapped":   `epoch_us(Wrapped::timestamptz) = 1709283600123456`,
	"Huge":      `Huge::hugeint = 1::hugeint << 100`,
	"Level":     `Level = 'WARN+1'`,
	"Dynamic":   `Dynamic = '12'`,
	"Lists":     `json(Lists::json)::text = '{"":[1,-1]}'`,
	"Amounts":   `Amounts['a']::int = 1`,
	"Label":     `Own = 'kept'`,
	"Cents":     `Cents = -12.34`,
	"Tiny":      `Tiny = -0.00000000000000000005`,
	"Millis":    `Millis::bigint = 1`,
	"Took":      `Took::bigint = 1000000000`,
	"Count":     `Count::int = 5`,
	"Temp":      `json(Weather::json)::text = '{"Temp °C":3}'`,
	"Person.ID": `ID = '1' and ID_1 = '3'`,
	"Contact":   `contains(written::text, 'a@b')`,
}

var duckDBReaders = map[string]string{
	"csv":     `read_csv('%s/**/part-*', header = true, all_varchar = true, allow_quoted_nulls = false)`,
	"jsonl":   `read_json('%s/**/part-*', map_inference_threshold = 100)`,
	"parquet": `read_parquet('%s/**/part-*')`,
}

// checkWithDuckDB checks the files of an export that has kept the field.
func checkWithDuckDB(t *testing.T, boundary, dir, field string) {
	layout, _, _ := strings.Cut(boundary, " ")
	if !*withDuckDB || layout == "txt" { // lines have no names of columns
		return
	}
	reader, condition := duckDBReaders[layout], inSQL[field]
	query := fmt.Sprintf("select %s from "+reader+" written", condition, dir)
	const program = "import duckdb, sys; print(duckdb.sql(sys.argv[1]).fetchall())"
	out, err := exec.Command("python3", "-c", program, query).CombinedOutput()
	if err != nil || string(out) != "[(True,)]\n" {
		t.Errorf("%s through %s: DuckDB returns %s(%v) for %s", field, boundary, out, err, query)
	}
}
