package fieldloss_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

type sale struct {
	City  string `json:"city"`
	Cents int    `json:"cents"`
}

const (
	goodSale    = `{"city":"Ulm","cents":7}` + "\n"
	renamedSale = `{"city":"Ulm","amount":7}` + "\n"
)

var (
	readSales = data.Map("read", func(_ context.Context, s sale, emit func(sale)) error { emit(s); return nil })
	sortSales = data.Sort("sort",
		func(_ context.Context, r data.Row[data.NoKey, sale], emit func(data.NoKey, sale)) error {
			emit(r.Key, r.Value)
			return nil
		})
)

func TestInput_FailsBeforeItPublishes(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		export := readSales.WrittenRows(data.AsJSONLines)
		c.deploy(export)
		documents := func(text string) data.Source[sale] { return data.JSONLines[sale](c.file("in", text)) }
		table := func(text string) data.Source[sale] { return data.CSV[sale](c.file("in", "city,cents\n"+text)) }
		dir := t.TempDir()
		must(run(c, export, documents(goodSale).To(dir)))
		const missing = "column cents: the value is missing: if it is optional, use a pointer (*int) (SkipBad"
		for want, from := range map[string]data.Source[sale]{
			"in, line 2, " + missing:   documents(goodSale + renamedSale),
			"in, line 3, " + missing:   table("Ulm,5\nUlm,\nUlm,7\n"),
			"in, line 1, " + missing:   documents(`{"city":"Ulm","cents":null}`),
			"in, line 4, " + missing:   table("Ulm,5\nUlm,7\nUlm,n/a\n"),
			"no document has city":     documents(`{"town":"Ulm","cents":7}`),
			"all 10 records of /":      documents(strings.Repeat("bad\n", 10)).SkipBad(data.BadRecords{Max: 10}),
			"set ReadOptions.Encoding": table("K\xf6ln,1\n"),
			"it may be misspelled":     documents(renamedSale),
			"this is a JSON array":     documents(goodSale + `[{"cents":7}]`).SkipBad(data.BadRecords{Max: 9}),
			"line 1: this is a JSON":   documents("[\n" + goodSale + "]").SkipBad(data.BadRecords{Max: 9}),
			`columns are ["Ulm" "7"]`:  documents(goodSale).And(data.CSV[sale](c.file("in", "Ulm,7\n"))),
			"the header has no column": data.CSV[sale](c.file("in", `{"error":"quota exceeded"}`)),
		} {
			_, err := run(c, export, from.To(dir))
			wantText(t, fmt.Sprint(err), want)
			wantText(t, string(must(os.ReadFile(dir+"/part-00000.jsonl"))), goodSale)
			must(os.Stat(dir + "/_SUCCESS"))
		}
	})
}

func TestInput_AdvisesNoSkippingOfMisreadRecords(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(readSales)
		for _, row := range []string{"K\xf6ln,1", `Ulm,"25,000"`, "Ulm,25 000", `Ulm,"1,5"`} {
			_, err := run(c, readSales, data.CSV[sale](c.file("in", "city,cents\n"+row)))
			if err == nil || strings.Contains(err.Error(), "SkipBad") {
				t.Errorf("%q: got %v, want an error that does not advise SkipBad", row, err)
			}
		}
	})
}

func TestSkipBad_AppliesToEachJobOfAChain(t *testing.T) {
	ofUlm := data.Map("ulm", func(ctx context.Context, r data.Row[data.NoKey, sale], emit func(sale)) error {
		return keepUlm(ctx, r.Value, func(string, int) { emit(r.Value) })
	})
	export := readSales.Then(ofUlm).ReplacedRows(data.AsCSV, "city")
	others := readSales.ReplacedRows(data.AsCSV, "city")
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(export, others)
		const bonn = `{"city":"Bonn","cents":1}` + "\n"
		from := func(text string) data.Source[sale] { return data.JSONLines[sale](c.file("in", text)) }
		dir := t.TempDir()
		_, err := run(c, export, from(goodSale+bonn).To(dir).Replacing("Ulm"))
		wantText(t, fmt.Sprint(err), "not in Ulm")
		must(run(c, export, from(goodSale+"[INFO]\n"+bonn).SkipBad(data.BadRecords{Max: 1}).To(dir).Replacing("Ulm")))
		must(run(c, others, from(bonn).To(dir).Replacing("Bonn"))) // it leaves the list of Ulm
		listed := string(must(os.ReadFile(dir + "/_skipped.jsonl")))
		wantText(t, listed, "[INFO]")
		wantText(t, listed, "not in Ulm")
		must(run(c, others, from(bonn).To(dir).ReplacingAll()))
		if _, err := os.Stat(dir + "/_skipped.jsonl"); err == nil {
			t.Error("the list of bad records has outlived all directories")
		}
	})
}

func TestExport_WritesNoCSVThatIsNotUTF8(t *testing.T) {
	copied := data.Map("copy", func(_ context.Context, line string, emit func(sale)) error {
		emit(sale{City: line})
		return nil
	}).WrittenRows(data.AsCSV)
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(copied)
		_, err := run(c, copied, data.Lines(c.file("in", "K\xf6ln")).To(t.TempDir()))
		wantText(t, fmt.Sprint(err), "column city has bytes that are not UTF-8")
	})
}

func TestInput_ARecordWithoutARequiredValueIsBad(t *testing.T) {
	type order struct {
		City  string
		Cents int
		Tip   *int
		Tax   int `json:",omitempty"`
	}
	type nullable struct {
		City            *string
		Cents, Tip, Tax *int
	}
	const header = "city,cents,tip,tax\n"
	read := data.Map("read", func(context.Context, order, func(int)) error { return nil })
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(read)
		for _, test := range []struct {
			read func(string) data.Source[order]
			file string
			bad  int64
		}{
			{read: data.JSONLines[order], file: goodSale + renamedSale, bad: 1},
			{read: data.JSONLines[order], file: goodSale + `{"city":null,"cents":0,"tax":null}` + "\n" + `{"cents":1}`},
			{read: data.CSV[order], file: header + "Ulm,7,1,1\nUlm,,1,1\n", bad: 1},
			{read: data.CSV[order], file: header + ",0,,\n"},
			{read: parquet.Rows[order], file: parquetOf(nullable{}), bad: 1},
			{read: parquet.Rows[order], file: parquetOf(nullable{Cents: new(0)})},
		} {
			table := must(run(c, read, test.read(directoryOf(t, test.file)).SkipBad(data.BadRecords{Max: 1})))
			if table.Skipped != test.bad {
				t.Errorf("%.80q: got %d bad records, want %d", test.file, table.Skipped, test.bad)
			}
		}
	})
}

func TestSkipBad_CarriesBadRecordsToTheLastTableAndExport(t *testing.T) {
	export := sortSales.WrittenRows(data.AsCSV)
	ofUlm := data.Map("ulm", func(ctx context.Context, r data.Row[data.NoKey, sale], emit func(sale)) error {
		return keepUlm(ctx, r.Value, func(string, int) { emit(r.Value) })
	})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(readSales, ofUlm, sortSales, export)
		one := data.BadRecords{Max: 1} // of each job
		read := func(text string) data.Table[data.NoKey, sale] {
			return must(run(c, readSales, data.JSONLines[sale](c.file("in", text)).SkipBad(one)))
		}
		first := read(goodSale + renamedSale + `{"city":"Bonn","cents":1}`)
		second := must(run(c, ofUlm, first.Source().SkipBad(one)))
		must(0, first.Remove(t.Context()))
		dir := t.TempDir()
		must(run(c, export, second.Source().And(second.Source()).To(dir)))
		listed := string(must(os.ReadFile(dir + "/_skipped.jsonl")))
		wantText(t, listed, `"line":2,"column":"cents"`)
		wantText(t, listed, "not in Ulm")
		if lines := strings.Count(listed, "\n"); lines != 2 || second.Skipped != 2 {
			t.Errorf("the table has %d bad records, and the export %d, want 2", second.Skipped, lines)
		}
		if empty := must(run(c, sortSales, read(renamedSale).Source())); empty.Skipped != 1 {
			t.Errorf("got %d bad records from a table without rows, want 1", empty.Skipped)
		}
	})
}

func TestStrictGraph_OfRelease09FindsItsTask(t *testing.T) {
	type results = []map[string]any
	gate := sdk.NewTask("read.strict", func(context.Context, results) (map[string]any, error) {
		return nil, errors.New("only the worker's task may run")
	})
	stored := sdk.NewWorkflow("read", func(in sdk.Ref[results]) sdk.Ref[map[string]any] { return sdk.Then(in, gate) })
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(readSales)
		must(run(c, stored, results{{"mapped": map[string]int{"records_read": 1}}}))
		must(run(c, stored, results{{"part": map[string]string{"name": "a"}}})) // a map task's has no "work"
		_, err := run(c, stored, results{{"mapped": map[string]int{"cells_read_as_zero": 1}}})
		wantText(t, fmt.Sprint(err), "records were read as zero")
	})
}
