package data_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func streaming(p data.Pipeline) *sdk.Workflow[data.Source[string], data.Table[struct{}, string]] {
	return data.Streaming("stream", func(context.Context) (data.Pipeline, error) { return p, nil })
}

func streamed(t *testing.T, p data.Pipeline, text string, splitBytes int64, opts ...sdktest.Option) string {
	t.Helper()
	source := data.Lines(texts(t, map[string]string{"a": text}))
	source.SplitBytes = splitBytes
	return printed(t, sdktest.Run(t, streaming(p), source, opts...).Stored, data.AsLines, -1)
}

// systemSort is the oracle for the order of lines.
func systemSort(t *testing.T, text string, args ...string) string {
	t.Helper()
	cmd := exec.Command("sort", append([]string{"-t", "\t"}, args...)...)
	cmd.Stdin, cmd.Env = strings.NewReader(text), append(os.Environ(), "LC_ALL=C")
	out, err := cmd.Output()
	if err != nil {
		t.Skipf("no sort: %v", err)
	}
	return string(out)
}

// oddLines has up to three fields on each line, many of which are numbers or nearly so.
func oddLines(n int) string {
	fields := []string{"", "a", "a\x01", "a b", "é", "\xff", "a\rb", "0", "-0", "1", "01", "1.0", "1.5", ".5",
		"-.5", "-1", "-1.5", "-10", "9", "10", " 7", "3x", "-",
		"12345678901234567890", "12345678901234567891", strings.Repeat("9", 130), "-" + strings.Repeat("9", 130), strings.Repeat("long ", 40)}
	random := rand.New(rand.NewPCG(1, 2))
	var b strings.Builder
	b.WriteString("first\n")
	for range n {
		for i := range 1 + random.IntN(3) {
			b.WriteString(strings.Repeat("\t", min(i, 1)) + fields[random.IntN(len(fields))])
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func TestStreaming_SortsAsSortDoes(t *testing.T) {
	store(t)
	text := oddLines(testrun.Sized(400, 5000)) + strings.Repeat("x", 300_000) + "\nno end"
	for _, test := range []struct {
		numeric []int
		args    []string
	}{{nil, nil}, {[]int{1}, []string{"-k1,1n"}}, {[]int{2}, []string{"-k1,1", "-k2,2n"}}, {[]int{3, 1}, []string{"-k1,1n", "-k2,2", "-k3,3n"}}} {
		got := streamed(t, data.Pipeline{Numeric: test.numeric}, text, testrun.Sized[int64](200_000, 50_000))
		if diff := cmp.Diff(systemSort(t, text, test.args...), got); diff != "" {
			t.Errorf("sort %v (-want +got):\n%.2000s", test.args, diff)
		}
	}
	short := "b\r\n\n\na\rc\nccc\ndd\n"
	for _, size := range testrun.Sized([]int64{3}, []int64{1, 2, 3, 4, 5, 6, 7, 8}) {
		if got := streamed(t, data.Pipeline{}, short, size); got != "\n\na\rc\nb\nccc\ndd\n" {
			t.Errorf("splits of %d bytes: %q", size, got)
		}
	}
}

func TestStreaming_KeepsKeysInOnePartition(t *testing.T) {
	store(t)
	text := oddLines(testrun.Sized(900, 3000))
	tagged := data.Stage{Filter: func(ctx context.Context, in io.Reader, out io.Writer) error {
		all, err := io.ReadAll(in)
		if lines := strings.Split(strings.TrimSuffix(string(all), "\n"), "\n"); !slices.IsSorted(lines) {
			t.Error("a partition is not sorted")
		}
		for line := range strings.Lines(string(all)) {
			fmt.Fprint(out, sdk.Info(ctx).Shard, line)
		}
		return err
	}}
	for _, keyFields := range []int{1, 2} {
		where, first := map[string]byte{}, map[string]byte{}
		var all strings.Builder
		spread := false
		for line := range strings.Lines(streamed(t, data.Pipeline{Reducer: tagged, Partitions: 7, KeyFields: keyFields}, text, 20_000)) {
			fields := strings.Split(line[1:len(line)-1], "\t")
			key := strings.Join(fields[:min(keyFields, len(fields))], "\t")
			if p, ok := where[key]; ok && p != line[0] {
				t.Fatalf("key %q is in two partitions", key)
			}
			spread = spread || (first[fields[0]] != 0 && first[fields[0]] != line[0])
			where[key], first[fields[0]] = line[0], line[0]
			all.WriteString(line[1:])
		}
		if systemSort(t, all.String()) != systemSort(t, text) || spread != (keyFields == 2) {
			t.Errorf("%d key fields: %d bytes of %d; a first field is in several partitions: %v", keyFields, all.Len(), len(text), spread)
		}
	}
}

func TestStreaming_CountsAndSumsExactly(t *testing.T) {
	store(t)
	numbers := []string{"1", "-2", "0.1", "0.20", "-0.003", "9223372036854775807", "-922337203685477580", "999999999999999999",
		"1e+06", "2.5E-7", "+4", " 5\r", "1e30"}
	random, sums, counts := rand.New(rand.NewPCG(3, 4)), map[string]*big.Rat{}, map[string]int{}
	var text strings.Builder
	for range testrun.Sized(600, 3000) {
		key, number := fmt.Sprint("k", random.IntN(testrun.Sized(180, 900))), numbers[random.IntN(len(numbers))]
		fmt.Fprintf(&text, "%s\t%s\n", key, number)
		n, _ := new(big.Rat).SetString(strings.TrimSpace(number))
		if counts[key]++; sums[key] != nil {
			n.Add(n, sums[key])
		}
		sums[key] = n
	}
	var wantSums, wantCounts string
	for key, sum := range sums {
		wantSums += key + "\t" + strings.TrimSuffix(strings.TrimRight(sum.FloatString(10), "0"), ".") + "\n"
		wantCounts += fmt.Sprintf("%s\t%d\n", key, counts[key])
	}
	count, sum := data.Stage{Builtin: "count"}, data.Stage{Builtin: "sum"}
	reversed := data.Stage{Filter: func(_ context.Context, in io.Reader, out io.Writer) error { // its output must be sorted again
		all, err := io.ReadAll(in)
		for _, line := range slices.Backward(slices.Collect(bytes.Lines(all))) {
			_, _ = out.Write(line)
		}
		return err
	}}
	for i, test := range []struct {
		data.Pipeline
		want string
	}{
		{data.Pipeline{Reducer: count}, wantCounts},
		{data.Pipeline{Combiner: count, Reducer: sum}, wantCounts},
		{data.Pipeline{Reducer: sum}, wantSums},
		{data.Pipeline{Combiner: reversed, Reducer: sum, Numeric: []int{1}}, wantSums},
		{data.Pipeline{Combiner: sum, Reducer: sum}, wantSums},
	} {
		if diff := cmp.Diff(systemSort(t, test.want), streamed(t, test.Pipeline, text.String(), 5000)); diff != "" {
			t.Errorf("pipeline %d (-want +got):\n%.1000s", i, diff)
		}
	}
	invalid := []string{"k", "k\t", "k\tx", "k\t1\t2", "k\tNaN", "k\t1e999", "k\t1,5"}
	for _, bad := range testrun.Sized(invalid[:1], invalid) {
		_, err := sdktest.Try(t, streaming(data.Pipeline{Reducer: sum}), data.Lines(texts(t, map[string]string{"a": bad})))
		if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", bad)) {
			t.Errorf("the sum of %q: %v", bad, err)
		}
	}
}

func TestStreaming_ReportsInputThatItsMapperTakesForComplete(t *testing.T) {
	store(t)
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = io.WriteString(z, oddLines(50_000))
	_ = z.Close()
	head := func(_ context.Context, in io.Reader, out io.Writer) error {
		_, _ = io.CopyN(out, in, 6)
		return nil
	}
	table := sdktest.Run(t, streaming(data.Pipeline{Mapper: head}), data.Lines(texts(t, map[string]string{"a": packed.String()})))
	if c := table.Counters; c.RecordsRead != 50_001 || c.RecordsEmitted != 1 || c.BytesRead != int64(packed.Len()) || c.BytesWritten != 6 {
		t.Errorf("counters: %+v", c)
	}
	_, err := sdktest.Try(t, streaming(data.Pipeline{Mapper: head}), data.Lines(texts(t, map[string]string{"a": packed.String()[:packed.Len()-100]})))
	if err == nil || !strings.Contains(err.Error(), "unexpected EOF") {
		t.Errorf("a truncated file: %v", err)
	}
}
