package data_test

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

type regionSale struct {
	Day          int
	Region, Text string
}

// regionSales has a partition for each item.
var regionSales = data.Map("sales", func(_ context.Context, s regionSale, emit func(regionSale)) error {
	emit(s)
	return nil
})

var replacedSales = regionSales.ReplacedRows(data.AsLines, "day", "region")

// destinations returns a directory and a bucket, each with the directory that has its files.
func destinations(t *testing.T, files map[string]string) map[string]string {
	inBucket := map[string]string{}
	for name, text := range files {
		inBucket["out/"+name] = text
	}
	local := texts(t, files)
	bucket := texts(t, inBucket)
	url := watchStore(bucket, func(string, string) error { return nil })
	return map[string]string{local: local, url: bucket + "/out"}
}

type exportJob = *sdk.Job[[]data.File]

func startExport[In any](s site, w sdk.Submittable[In, []data.File], in In) exportJob {
	s.Helper()
	job, err := w.Submit(s.Context(), s.client, in)
	s.must(err)
	return job
}

func (s site) outcome(job exportJob) error {
	ctx, cancel := context.WithTimeout(s.Context(), time.Hour) // virtual
	defer cancel()
	_, err := job.Await(ctx)
	if ctx.Err() != nil {
		s.Fatal("the job has not finished within an hour")
	}
	return err
}

func TestReplacedRows_ReplacesAllPartsBelowItsDirectory(t *testing.T) {
	onSite(t, func(s site) {
		for out, dir := range destinations(s.T, map[string]string{
			"day=1/region=a/part-00003.txt": "old", "day=1/region=b/part-00000.txt": "old",
			"day=1/region=c/.new-part-00000.txt-00": "", "day=9/region=b/data_0.csv": "DuckDB's",
			"day=10/region=a/part-00000.txt": "old",
		}) {
			want := map[string]string{
				"_SUCCESS": "", "day=9/region=b/data_0.csv": "DuckDB's", "day=10/region=a/part-00000.txt": "old",
				"day=1/region=a/part-00000.txt": "new\n",
			}
			run := func(in data.Replacement[regionSale]) {
				finished(s, replacedSales, in)
				wantTree(s.T, dir, want)
			}
			nothing := data.Source[regionSale]{}.To(out)
			run(data.List(regionSale{1, "a", "new"}).To(out).Replacing("1"))
			run(nothing.Replacing("1", "z"))
			delete(want, "day=1/region=a/part-00000.txt")
			run(nothing.Replacing("01").AllowEmpty())
			s.must(os.RemoveAll(dir + "/day=9"))
			want = map[string]string{"_SUCCESS": "", "day=2/region=a/part-00000.txt": "all\n"}
			run(data.List(regionSale{2, "a", "all"}).To(out).ReplacingAll())
			want = map[string]string{"_SUCCESS": ""}
			run(nothing.AllowEmpty().ReplacingAll())
		}
	}, replacedSales)
}

func TestReplacedRows_RejectsBeforeItChangesAnything(t *testing.T) {
	old := map[string]string{"_SUCCESS": "", "day=1/region=a/part-00000.txt": `{"Region":"b","Text":"old"}`}
	onSite(t, func(s site) {
		for out, dir := range destinations(s.T, old) {
			late := data.List(regionSale{10, "a", "late"}).To(out)
			nothing := data.Source[regionSale]{}.To(out)
			for want, in := range map[string]data.Replacement[regionSale]{
				"a row belongs in day=10/":      late.Replacing("1"),
				"use AllowEmpty":                nothing.Replacing("1"),
				"region is empty":               nothing.Replacing("1", "").AllowEmpty(),
				"is no value of the column":     nothing.Replacing("n/a").AllowEmpty(),
				"has no rows":                   nothing.ReplacingAll(),
				"both values and all":           {To: out, All: true, Values: []string{"1"}},
				"0 values":                      {To: out, EmptyAllowed: true},
				"3 values":                      nothing.Replacing("1", "a", "b"),
				"would replace the job's input": data.JSONLines[regionSale](out).To(out).Replacing("1"),
			} {
				wantError(s.T, s.outcome(startExport(s, replacedSales, in)), want)
				wantTree(s.T, dir, old)
			}
		}
	}, replacedSales)
}

func TestExport_RefusesASecondDataSet(t *testing.T) {
	onSite(t, func(s site) {
		for _, c := range []struct{ form, file, want string }{
			{"Written", "part-00000.csv", "another format"},
			{"Written", "part-00000-1f3c-c000.txt", "another program"},
			{"Written", "part-r-00000", "another program"},
			{"Written", "day=1/part-00000.txt", "other directory columns"},
			{"ReplacedRows", "part-00000.txt", "other directory columns"},
			{"ReplacedRows", "Day=2/region=a/part-00000.txt", "other directory columns"},
			{"ReplacedRows", "day=2/region=a/part-00000.parquet", "another format"},
			{"ReplacedRows", "day=1/region=b/data_0.csv", "another program"},
			{"ReplacedRows", "day=1/_SUCCESS", "inside this one"},
			{"ReplacingAll", "day=2/region=b/rows.csv", "another program"},
		} {
			old := map[string]string{"_SUCCESS": "", c.file: "old"}
			for out, dir := range destinations(s.T, old) {
				wantError(s.T, s.outcome(exportForms[c.form](s, out, "new")), c.want)
				wantTree(s.T, dir, old)
			}
		}
	}, flatSales, replacedSales)
}

func TestWrite_ReplacesItsFormatInAnyEncoding(t *testing.T) {
	onSite(t, func(s site) {
		_, table := finished(s, inOrder, data.List("a"))
		out := texts(s.T, map[string]string{"part-00000.sheet.csv": "old", "part-00001.csv.gz": "old"})
		_, err := table.Write(s.Context(), out, data.AsCSV)
		s.must(err)
		wantTree(s.T, out, map[string]string{"_SUCCESS": "", "part-00000.csv": "key\na\n"})
	}, inOrder)
}

func TestExport_ReplacesRowsWithNoneOnlyIfAllowed(t *testing.T) {
	written := inOrder.Written(data.AsCSV)
	old := map[string]string{"_SUCCESS": "", "part-00000.csv": "abc\n"} // as long as the header
	emptied := map[string]string{"_SUCCESS": "", "part-00000.csv": "key\n"}
	onSite(t, func(s site) {
		for out, dir := range destinations(s.T, old) {
			nothing := data.Source[string]{}.To(out)
			wantError(s.T, s.outcome(startExport(s, written, nothing)), "check the input")
			wantTree(s.T, dir, old)
			finished(s, written, nothing.AllowEmpty())
			finished(s, written, nothing) // a header is no row
			wantTree(s.T, dir, emptied)
		}
		out := texts(s.T, old)
		_, err := data.Table[string, struct{}]{}.Write(s.Context(), out, data.AsCSV)
		wantError(s.T, err, "AllowEmpty")
		wantTree(s.T, out, old)
		_, err = data.Table[string, struct{}]{}.Write(s.Context(), out, data.AsCSV, data.AllowEmpty())
		s.must(err)
		wantTree(s.T, out, emptied)
	}, written)
}

// countedCell counts how often it is encoded.
type countedCell int

var cellsEncoded atomic.Int64

func (countedCell) MarshalText() ([]byte, error) {
	cellsEncoded.Add(1)
	return []byte("cell"), nil
}

func TestExport_EncodesARowTwiceOnlyIfItsStoreCannotStage(t *testing.T) {
	written := data.Map("cells", func(_ context.Context, _ int, emit func(countedCell)) error {
		emit(0)
		return nil
	}).WrittenRows(data.AsCSV)
	onSite(t, func(s site) {
		for out, want := range map[string]int64{s.TempDir(): 2, clockedBucket(s.TempDir(), 0): 4} {
			cellsEncoded.Store(0)
			finished(s, written, data.List(1, 2).To(out))
			if got := cellsEncoded.Load(); got != want {
				s.Errorf("%s: got %d encodings of two rows, want %d", out, got, want)
			}
		}
	}, written)
}

func TestExport_NamesTheKeyOfAPlainRow(t *testing.T) {
	written := data.Sort("sorted", func(_ context.Context, text string, emit func(string, regionSale)) error {
		emit("the key", regionSale{1, "a", text})
		return nil
	}).WrittenRows(data.AsLines)
	onSite(t, func(s site) {
		in := data.List("a\ttab").To(s.TempDir())
		wantError(s.T, s.outcome(startExport(s, written, in)), `/part-00000.txt: row 1, of key "the key": `)
	}, written)
}
