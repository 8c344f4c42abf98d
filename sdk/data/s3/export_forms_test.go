package s3

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	parquetgo "github.com/parquet-go/parquet-go"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

// This file has the exports among which export_random_test.go chooses.

// drawnItem is the input of one partition.
type drawnItem struct {
	Name string
	// BadFor is a layout that cannot hold the partition's last row, or "".
	BadFor data.Layout
}

type drawnRow struct {
	Year, Day int
	Name      string
	Text      string
	Amount    float64
	Cell      pickyCell
}

// pickyCell is the only kind of value that CSV cannot hold.
type pickyCell int

func (c pickyCell) MarshalText() ([]byte, error) {
	if c != 0 {
		return nil, errors.New("an invalid cell")
	}
	return []byte("valid"), nil
}

func drawRows(_ context.Context, item drawnItem, emit func(drawnRow)) error {
	emit(drawnRow{Year: 1, Day: 1, Name: item.Name + "-1", Text: "text"})
	last := drawnRow{Year: 1, Day: 2, Name: item.Name + "-2", Text: "text"}
	switch item.BadFor {
	case data.AsLines:
		last.Text = "a\ttab"
	case data.AsJSONLines:
		last.Amount = math.NaN()
	case parquet.Layout:
		last.Text = "caf\xe9"
	case data.AsCSV, data.AsSpreadsheetCSV:
		last.Cell = 1
	}
	emit(last)
	return nil
}

var (
	drawnLayouts = []data.Layout{data.AsLines, data.AsCSV, data.AsSpreadsheetCSV, data.AsJSONLines, parquet.Layout}
	drawnLines   = data.Streaming("drawn-lines", func(context.Context) (data.Pipeline, error) {
		return data.Pipeline{Partitions: 5}, nil
	})
)

// exportForm is one way to export. The end of its context cancels the export.
type exportForm struct {
	name string
	// hasBadValues is false if the layout can hold every row.
	hasBadValues bool
	run          func(ctx context.Context, c *sdk.Client, items []drawnItem, folder string) error
}

// exportFamily has forms that replace each other's files.
type exportFamily struct {
	layout data.Layout
	forms  []exportForm
}

// drawnFamilies declares every form of export, and returns the workflows to register.
func drawnFamilies(t *testing.T) (families []exportFamily, units []sdk.Registrable) {
	plain := data.Map("drawn", drawRows)
	jobs := []*data.Reduction[drawnItem, data.NoKey, drawnRow, drawnRow]{
		plain,
		data.Map("drawn-strict", drawRows),
		data.Map("drawn-copied", drawRows, sdk.CopySlow()),
	}
	units = append(units, plain, drawnLines)
	routed := func(w *sdk.Workflow[data.Route[drawnItem], []data.File]) exportForm {
		units = append(units, w)
		return exportForm{w.Name(), true, func(ctx context.Context, c *sdk.Client, in []drawnItem, to string) error {
			return runOrCancel(ctx, c, w, data.List(in...).To(to))
		}}
	}
	replaced := func(w *sdk.Workflow[data.Replacement[drawnItem], []data.File]) exportForm {
		units = append(units, w)
		return exportForm{w.Name(), true, func(ctx context.Context, c *sdk.Client, in []drawnItem, to string) error {
			return runOrCancel(ctx, c, w, data.List(in...).To(to).Replacing("1"))
		}}
	}
	streamed := func(layout data.Layout) exportForm {
		w := exportjob.Workflow("drawn-lines."+string(layout), layout, false)
		units = append(units, w)
		return exportForm{w.Name(), layout == parquet.Layout, streamedExport(t, w)}
	}
	for _, layout := range drawnLayouts {
		flat := []exportForm{processExport("Write", plain, layout), streamed(layout)}
		divided := []exportForm{processExport("WriteRows", plain, layout, "year", "day")}
		for _, job := range jobs {
			flat = append(flat, routed(job.Written(layout)), routed(job.WrittenRows(layout)))
			divided = append(divided, routed(job.WrittenRows(layout, "year", "day")),
				replaced(job.ReplacedRows(layout, "year", "day")))
		}
		families = append(families, exportFamily{layout, flat}, exportFamily{layout, divided})
	}
	return append(families, exportFamily{"txt.gz", []exportForm{streamed("txt.gz")}}), units
}

// runOrCancel runs a job to its end, and cancels it if ctx ends first.
func runOrCancel[In any](ctx context.Context, c *sdk.Client, w *sdk.Workflow[In, []data.File], in In) error {
	lasting := context.WithoutCancel(ctx)
	job, err := w.Submit(lasting, c, in, sdk.NoRetry())
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = job.Cancel(lasting, "a fault") })() // the job may have ended
	_, err = job.Await(lasting)
	return err
}

func processExport(name string, job *data.Reduction[drawnItem, data.NoKey, drawnRow, drawnRow],
	layout data.Layout, by ...string,
) exportForm {
	return exportForm{name, true, func(ctx context.Context, c *sdk.Client, in []drawnItem, to string) error {
		table, err := runJob(context.WithoutCancel(ctx), c, job.Workflow, data.List(in...))
		switch {
		case err != nil:
		case by == nil:
			_, err = table.Write(ctx, to, layout)
		default:
			_, err = table.WriteRows(ctx, to, layout, by...)
		}
		return err
	}}
}

// streamedExport exports as `fanfold mapreduce` does.
func streamedExport(t *testing.T, w *sdk.Workflow[exportjob.Request, []data.File],
) func(context.Context, *sdk.Client, []drawnItem, string) error {
	return func(ctx context.Context, c *sdk.Client, in []drawnItem, to string) error {
		var text []byte
		for _, item := range in {
			text = fmt.Appendf(text, "%s-1\n%[1]s-2", item.Name)
			if item.BadFor != "" {
				text = append(text, " caf\xe9"...)
			}
			text = append(text, '\n')
		}
		file := filepath.Join(t.TempDir(), "lines")
		must(t, os.WriteFile(file, text, 0o600))
		table, err := runJob(context.WithoutCancel(ctx), c, drawnLines, data.Lines(file))
		if err != nil {
			return err
		}
		return runOrCancel(ctx, c, w, exportjob.Request{Table: table.Stored, Folder: to})
	}
}

// drawItems returns the input of export n, and the sorted names of its rows.
func drawItems(random *rand.Rand, n int) (items []drawnItem, rows []string) {
	for i := range 1 + random.IntN(6) {
		name := fmt.Sprintf("row-%d-%d", n, i)
		items = append(items, drawnItem{Name: name})
		rows = append(rows, name+"-1", name+"-2")
	}
	return items, rows
}

var rowName = regexp.MustCompile(`row-\d+-\d+-\d`)

// rowsIn returns the sorted names of the rows in some parts. It uses no reader of package data.
func rowsIn(t *testing.T, parts map[string]string) (rows []string) {
	for name, text := range parts {
		switch path.Ext(name) {
		case ".gz":
			reader, err := gzip.NewReader(bytes.NewReader([]byte(text)))
			must(t, err)
			lines, err := io.ReadAll(reader)
			must(t, err)
			text = string(lines)
		case ".parquet":
			text = parquetText(t, []byte(text))
		}
		rows = append(rows, rowName.FindAllString(text, -1)...)
	}
	slices.Sort(rows)
	return rows
}

func parquetText(t *testing.T, content []byte) (text string) {
	file, err := parquetgo.OpenFile(bytes.NewReader(content), int64(len(content)))
	must(t, err)
	for _, group := range file.RowGroups() {
		reader := group.Rows()
		rows := make([]parquetgo.Row, group.NumRows())
		if _, err := reader.ReadRows(rows); err != io.EOF {
			must(t, err)
		}
		for _, cell := range slices.Concat(rows...) {
			text += cell.String() + " "
		}
		must(t, reader.Close())
	}
	return text
}
