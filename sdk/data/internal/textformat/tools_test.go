package textformat

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

var tables = flag.Int("tables", 5, "number of random tables for TestTools_RandomTables")

// toolRow is a row of testdata/tables.py.
type toolRow struct {
	ID      int
	Text    string
	Count   *int64
	Big     *uint64
	Ratio   *float64
	Flag    *bool
	Day, At *time.Time
}

// matches compares the row with Python's str of each value.
func (r toolRow) matches(want map[string]string) bool {
	ratio, _ := strconv.ParseFloat(want["ratio"], 64)
	at, _ := time.Parse(time.DateTime, want["at"])
	day, _ := time.Parse(time.DateOnly, want["day"])
	return strconv.Itoa(r.ID) == want["id"] && r.Text == want["text"] &&
		same(r.Count, want["count"], want["count"]) && same(r.Big, want["big"], want["big"]) &&
		same(r.Ratio, want["ratio"], ratio) && same(r.Flag, want["flag"], strings.ToLower(want["flag"])) &&
		same(r.Day, want["day"], day) && same(r.At, want["at"], at)
}

func same[T any](got *T, text string, want any) bool {
	return (got == nil && text == "") || (got != nil && text != "" && fmt.Sprint(*got) == fmt.Sprint(want))
}

func checkTables(t *testing.T, dir string) {
	paths, _ := filepath.Glob(dir + "/[0-9]*.*.*[vl]")
	if len(paths) < 8 {
		t.Fatalf("only %d files", len(paths))
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, path := range paths {
		number, _, _ := strings.Cut(filepath.Base(path), ".")
		var want []map[string]string
		if err := json.Unmarshal([]byte(contentOf(t, dir+"/"+number+".want.json")), &want); err != nil {
			t.Fatal(err)
		}
		content := contentOf(t, path)
		for _, size := range []int{len(content), 1 + random.IntN(300), 1 + random.IntN(len(content))} {
			got, err := readAll[toolRow](memory{path, content}, format.Options{}, int64(size))
			if err != nil || len(got) != len(want) {
				t.Fatalf("%s in splits of %d: %d of %d rows, %v", path, size, len(got), len(want), err)
			}
			for i := range got {
				if !got[i].matches(want[i]) {
					t.Fatalf("%s in splits of %d: got %+v, want %q", path, size, got[i], want[i])
				}
			}
		}
	}
}

func contentOf(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestTools_Fixtures(t *testing.T) { checkTables(t, "testdata") }
