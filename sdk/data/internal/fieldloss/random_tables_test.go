//go:build full

package fieldloss_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

var randomTables = flag.Int("tables", 2, "how many random tables TestRandomTables compares with DuckDB")

var sqlTypes = map[string]string{
	"name": "varchar", "n": "bigint", "price": "decimal(18,2)", "ratio": "double", "seen": "timestamp",
}

// randomTable returns a query for a table. One with an odd seed has nulls.
func randomTable(seed uint64) string {
	random := rand.New(rand.NewPCG(seed, 0))
	names := []string{"''", "'Köln'", "'a,b'", `'say "hi"'`, "' padded '", "'NULL'", "'007'", "'x;y'"}
	var rows []string
	for i := range 40 {
		cells := []string{
			names[random.IntN(len(names))],
			fmt.Sprint(random.IntN(9) - 2),
			fmt.Sprintf("'%.2f'", float64(random.IntN(2000)-1000)/4),
			fmt.Sprintf("'%v'", random.NormFloat64()),
			time.UnixMicro(random.Int64N(2e15)).UTC().Format("'2006-01-02 15:04:05.999999'"),
		}
		for j := range cells {
			if seed%2 == 1 && i > 0 && (i%13 == 0 || random.IntN(4) == 0) {
				cells[j] = "null"
			}
		}
		rows = append(rows, "("+strings.Join(cells, ",")+")")
	}
	return "select name, n::bigint n, price::decimal(18,2) price, ratio::double ratio, seen::timestamp seen " +
		"from (values " + strings.Join(rows, ",") + ") v(name, n, price, ratio, seen)"
}

func duckDB(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("duckdb", "-csv", "-noheader", "-c", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s\n%s", err, out, script)
	}
	return string(out)
}

// comparison passes some columns of a table through every reader, a job and every layout.
type comparison struct {
	*cluster
	table   string // a query
	columns []string
	// want is a query on the table t for the job's rows.
	want string
	// mayFail says whether an error is a correct outcome.
	mayFail func(reader string, layout data.Layout) bool
}

// sources returns the table as DuckDB writes it.
func sources[T any](c comparison) map[string]data.Source[T] {
	dir := c.t.TempDir()
	duckDB(c.t, fmt.Sprintf(`create table t as select %s from (%s);
		copy t to '%[3]s/t.csv'; copy t to '%[3]s/t.tsv' (delimiter '\t');
		copy t to '%[3]s/t.json'; copy t to '%[3]s/t.parquet';
		copy (select json_merge_patch('{}', to_json(t)) from t) to '%[3]s/gaps' (header false, quote '', escape '')`,
		strings.Join(c.columns, ","), c.table, dir))
	return map[string]data.Source[T]{
		"csv":        data.CSV[T](dir + "/t.csv"),
		"tsv":        data.CSV[T](dir + "/t.tsv"),
		"jsonl":      data.JSONLines[T](dir + "/t.json"),
		"jsonl gaps": data.JSONLines[T](dir + "/gaps"),
		"parquet":    parquet.Rows[T](dir + "/t.parquet"),
	}
}

var sqlReaders = map[data.Layout]string{
	data.AsCSV:            `read_csv('%s/part-*', escape = '"', header = true, auto_detect = false, columns = {%s})`,
	data.AsSpreadsheetCSV: `read_csv('%s/part-*', escape = '"', header = true, auto_detect = false, columns = {%s})`,
	data.AsLines:          `read_csv('%s/part-*', delim = '\t', quote = '', auto_detect = false, columns = {%s})`,
	data.AsJSONLines:      `read_json('%s/part-*', columns = {%s})`,
	parquet.Layout:        `read_parquet('%s/part-*') /* %s */`,
}

func compare[In, T any, K comparable](
	c comparison, job *data.Reduction[In, K, T, T], from data.Source[In], reader string,
) {
	var types, values []string
	for _, column := range c.columns {
		types = append(types, fmt.Sprintf("%s: '%s'", column, sqlTypes[column]))
		value := column + "::" + sqlTypes[column]
		if column == "name" { // a Go string has no null
			value = "coalesce(name, '')"
		}
		values = append(values, value)
	}
	selected := "select " + strings.Join(values, ",") + " from "
	script := fmt.Sprintf("set timezone = 'UTC'; create table t as %s; create table want as %s (%s);",
		c.table, selected, c.want)
	table, jobErr := run(c.cluster, job, from)
	for layout, read := range sqlReaders {
		dir := c.t.TempDir()
		err := jobErr
		if err == nil {
			_, err = table.WriteRows(c.t.Context(), dir, layout)
		}
		if err == nil {
			got := selected + fmt.Sprintf(read, dir, strings.Join(types, ","))
			script += fmt.Sprintf(`select '%[1]s has', * from (%[2]s except all from want);
				select '%[1]s lacks', * from (from want except all %[2]s);`, layout, got)
		} else if parts := must(filepath.Glob(dir + "/part-*")); len(parts) > 0 || !c.mayFail(reader, layout) {
			c.t.Errorf("%s from %s to %s: %v, with the files %q", job.Name(), reader, layout, err, parts)
		}
	}
	if differences := duckDB(c.t, script); differences != "" {
		c.t.Errorf("%s from %s differs from DuckDB:\n%.600s", job.Name(), reader, differences)
	}
}

// compareRows passes records through a shuffle unchanged.
func compareRows[T any](c comparison, name string) {
	job := data.Sort(name, func(_ context.Context, row T, emit func(int, T)) error { emit(0, row); return nil })
	c.deploy(job)
	c.want = "from t"
	for reader, source := range sources[T](c) {
		compare(c, job, source, reader)
	}
}

type (
	requiredRow struct {
		Name  string    `json:"name"`
		N     int       `json:"n"`
		Ratio float64   `json:"ratio"`
		Seen  time.Time `json:"seen"`
	}
	optionalRow struct {
		Name  string     `json:"name"`
		N     *int       `json:"n"`
		Price *float64   `json:"price"`
		Seen  *time.Time `json:"seen"`
	}
	centsRow struct {
		Price *int64 `json:"price" parquet:",decimal(2:18)"`
	}
	numberRow struct {
		N *int `json:"n"`
	}
)

func TestRandomTables_EqualDuckDBOrFailBeforeTheyAreWritten(t *testing.T) {
	if _, err := exec.LookPath("duckdb"); err != nil {
		t.Skip("duckdb is not installed")
	}
	byNumber := func(_ context.Context, row numberRow, emit func(*int, numberRow)) error {
		emit(row.N, row)
		return nil
	}
	joined := data.Join("joined", byNumber, byNumber,
		func(_ context.Context, _ *int, l, _ numberRow, emit func(numberRow)) error {
			emit(l)
			return nil
		})
	pairs := data.Sort("pairs", func(_ context.Context, r data.Row[*int, numberRow], emit func(int, numberRow)) error {
		emit(0, r.Value)
		return nil
	})
	for seed := range uint64(*randomTables) {
		withCluster(t, func(t *testing.T, cluster *cluster) {
			c := comparison{cluster: cluster, table: randomTable(seed)}

			c.columns = []string{"name", "n", "ratio", "seen"}
			c.mayFail = func(string, data.Layout) bool { return seed%2 == 1 }
			compareRows[requiredRow](c, "required")

			c.columns = []string{"price"}
			c.mayFail = func(reader string, layout data.Layout) bool {
				return strings.HasPrefix(reader, "jsonl") || layout == data.AsJSONLines
			}
			compareRows[centsRow](c, "cents")

			c.columns = []string{"name", "n", "price", "seen"}
			c.mayFail = func(string, data.Layout) bool { return false }
			compareRows[optionalRow](c, "optional")

			c.columns = []string{"n"}
			c.want = "select n from t a join t b using (n)"
			c.deploy(joined, pairs)
			for reader, source := range sources[numberRow](c) {
				compare(c, pairs, must(run(cluster, joined, data.Both(source, source))).Source(), reader)
			}
		})
	}
}
