package data_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func skewOf(table data.Stored, partitions int) (skew float64) {
	for _, part := range table.Parts {
		var rows int64
		for _, n := range part.Rows {
			rows += n
		}
		skew = max(skew, float64(rows)*float64(partitions)/float64(table.Rows))
	}
	return skew
}

func TestSort_BalancesOrderedAndCompressedInput(t *testing.T) {
	dir := store(t)
	sorted := data.Sort("sorted", func(ctx context.Context, line string, emit func(string, int)) error {
		if sdk.Info(ctx).Step == "plan" {
			t.Error("the plan reads records")
		}
		if len(line) >= 7 {
			emit(line[:7]+data.InputFile(ctx).Path, 0)
		}
		return nil
	}).Partitions(16)
	lines := func(from, n, step, width int) string {
		var text strings.Builder
		for i := range n {
			fmt.Fprintf(&text, "%07d%s\n", from+i*step%n, strings.Repeat(" ", width))
		}
		return text.String()
	}
	var packed bytes.Buffer
	z, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	_, _ = z.Write([]byte(lines(0, 50_000, 1, 0)))
	_ = z.Close()
	cases := map[string]map[string]string{
		"compressed": {"a.gz": packed.String()},
		"filtered":   {"a": strings.ReplaceAll(lines(0, 1000, 1, 0), "\n", strings.Repeat("\n", 300))},
		"mixed":      {"a.gz": packed.String(), "b": lines(100_000, 10_000, 7919, 100)},
	}
	if sample := testrun.Sized(true, false); sample {
		delete(cases, "compressed")
		delete(cases, "filtered")
	} else if testrun.Nightly() {
		cases["seeked"] = map[string]string{"a": lines(0, 1_000_000, 1, 100), "b": lines(2_000_000, 10_000, 1, 5000)}
		cases["long lines"] = map[string]string{"a": lines(0, 5000, 1, 30_000)}
		cases["equal files"] = map[string]string{}
		for i, text := 0, lines(0, 300, 1, 1000); i < 512; i++ {
			cases["equal files"][fmt.Sprint(i)] = text
		}
	}
	for name, files := range cases {
		if skew := skewOf(sdktest.Run(t, sorted, data.List("0000000").And(data.Lines(texts(t, files)))).Stored, 16); skew < 1 || skew >= 2 {
			t.Errorf("%s: the skew is %.2f", name, skew)
		}
	}
	if left := fmt.Sprint(filesBelow(t, dir)); strings.Contains(left, "scans") {
		t.Errorf("the store has %s", left)
	}
}

type note struct{ Text string }

var notes = data.MapReduce("notes", func(_ context.Context, n note, emit func(string, int)) error { emit(n.Text, 1); return nil }, sum)

func TestPlan_LeavesTheScanOfCSVToTasks(t *testing.T) {
	dir := hookStore(t, func(ctx context.Context, name string) error {
		if name == "a.csv" && (sdk.Info(ctx).Step == "list" || sdk.Info(ctx).Step == "plan") {
			t.Error("the plan reads the input")
		}
		return nil
	})
	if err := os.WriteFile(dir+"/a.csv", []byte("text\n"+strings.Repeat("\"a\nb\"\n", 100)), 0o644); err != nil {
		t.Fatal(err)
	}
	in := data.CSV[note]("hooked://store/a.csv")
	in.SplitBytes = 100
	wantRows(t, sdktest.Run(t, notes, in), "[{a\nb 100}]")
}

func TestPlan_ChecksThatAScanIsCurrent(t *testing.T) {
	store(t)
	const long = "\"a\nb\",                                        \n"
	text := "text,x\n" + strings.Repeat(long, 25_000)
	for _, changed := range []string{text + "c,\n", "text,x\nc,\n" + strings.Repeat(long, 25_000)} {
		path := texts(t, map[string]string{"a": text}) + "/a"
		in := data.CSV[note](path)
		in.SplitBytes = 400_000
		change := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
			if sdk.Info(ctx).Step == "plan" {
				_ = os.WriteFile(path, []byte(changed), 0o644)
			}
			return next(ctx, input)
		}
		table, err := run(t, notes, in, sdk.WorkerConfig{Interceptors: []sdk.Interceptor{change}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		wantRows(t, table, "[{a\nb 25000} {c 1}]")
	}
}
