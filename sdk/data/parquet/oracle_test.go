package parquet

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

var tables = flag.Int("tables", 36, "number of random tables to compare with pyarrow")

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readAll reads a file in splits of a size. It leaves bad records zero, and joins their errors.
func readAll[T any](content []byte, split int64) (all []T, bad error) {
	size := int64(len(content))
	for from := int64(0); from < size; from += split {
		rows, err := open(bytes.NewReader(content), size, from, from+split)
		for more := true; err == nil; {
			if more, err = rows.Next(); !more {
				break
			}
			var record T
			if err = rows.Read(&record); errors.As(err, new(*format.BadRecord)) {
				bad, err = errors.Join(bad, fmt.Errorf("row %d, %w", rows.(format.Numbered).Row(), err)), nil
				record = *new(T)
			}
			all = append(all, record)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, bad
}

func oracle(t *testing.T, args ...string) *json.Decoder {
	t.Helper()
	if exec.Command("python3", "-c", "import pyarrow, duckdb").Run() != nil {
		t.Skip("this test needs python3 with pyarrow and duckdb")
	}
	python := exec.Command("python3", append([]string{"testdata/oracle.py"}, args...)...)
	python.Stderr = os.Stderr
	out, err := python.Output()
	must(t, err)
	return json.NewDecoder(bytes.NewReader(out))
}

// canonical spells a value as testdata/oracle.py does.
func canonical(value any) any {
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = canonical(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = canonical(v[name])
		}
	case time.Time:
		return fmt.Sprint("time ", v.Unix(), v.Nanosecond())
	case time.Duration:
		return fmt.Sprint("duration ", int64(v))
	case float64:
		if math.IsNaN(v) {
			return "NaN"
		}
		return fmt.Sprintf("float %016x", math.Float64bits(v))
	case json.Number:
		return "decimal " + string(v)
	case []byte:
		return fmt.Sprintf("bytes %x", v)
	case string:
		return "string " + v
	case int64, uint64:
		return fmt.Sprint("int ", v)
	}
	return value
}

// compareWith checks our reading of the files in a directory against a program's.
func compareWith(t *testing.T, program, dir string) {
	files, _ := filepath.Glob(filepath.Join(dir, "*.parquet"))
	if len(files) == 0 {
		t.Fatalf("no Parquet files in %s", dir)
	}
	readings, random := oracle(t, append([]string{program}, files...)...), rand.New(rand.NewPCG(1, 2))
	for _, file := range files {
		var want []any
		must(t, readings.Decode(&want))
		content, err := os.ReadFile(file)
		must(t, err)
		got, err := readAll[any](content, int64(len(content)/(1+random.IntN(9))))
		// Spark's file has a timestamp in the year 290000, in its last row.
		if filepath.Base(file) == "int96_from_spark.parquet" && strings.HasPrefix(fmt.Sprint(err), "row 6, column a") {
			got, want, err = got[:5], want[:5], nil
		}
		if err != nil || len(got) != len(want) {
			t.Errorf("%s: %d rows of %d: %.500v", file, len(got), len(want), err)
			continue
		}
		for i := range got {
			if row := canonical(got[i]); fmt.Sprintf("%#v", row) != fmt.Sprintf("%#v", want[i]) {
				t.Errorf("%s, row %d (-%s +ours):\n%s", file, i+1, program, cmp.Diff(want[i], row))
				break
			}
		}
	}
	t.Logf("compared %d files with %s", len(files), program)
}
