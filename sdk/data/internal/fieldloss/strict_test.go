package fieldloss_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
	"github.com/fanfold/fanfold/sdk/durable"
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
	// readSales has no rows if the amounts are absent.
	readSales = data.Map("read", func(_ context.Context, s sale, emit func(sale)) error {
		if s.Cents != 0 {
			emit(s)
		}
		return nil
	})
	sortSales = data.Sort("sort", sameRow)
	publish   = data.Sort("publish", sameRow)
)

func sameRow(_ context.Context, r data.Row[data.NoKey, sale], emit func(data.NoKey, sale)) error {
	emit(r.Key, r.Value)
	return nil
}

func TestStrict_FailsBeforeItPublishes(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		export := publish.Strict().WrittenRows(data.AsJSONLines)
		c.deploy(readSales, sortSales, export)
		table := func(from data.Source[sale]) data.Table[data.NoKey, sale] {
			read := must(run(c, readSales, from.SkipBad(data.BadRecords{Max: 5})))
			return must(run(c, sortSales, read.Source()))
		}
		documents := func(text string) data.Source[sale] { return data.JSONLines[sale](c.file("in", text)) }
		dir := t.TempDir()
		good := table(documents(goodSale + "bad\n"))
		must(run(c, export, good.Source().To(dir)))

		renamed := table(documents(renamedSale))
		older := table(documents(goodSale))
		must(0, os.Remove(filepath.Join(older.Store, older.Dir, "notices")))
		damaged := table(documents(goodSale))
		must(0, os.Truncate(filepath.Join(damaged.Store, damaged.Dir, "notices"), 3))
		for want, from := range map[string]data.Source[data.Row[data.NoKey, sale]]{
			"[absent:cents]":      renamed.Source(),
			"read: jsonl input":   good.Source().Given(data.NewParam[data.Stored]("p").Is(renamed.Stored)),
			"[input:unchecked]":   older.Source(),
			"are unknown":         damaged.Source(),
			"[input:skipped]":     table(documents("bad\n")).Source(),
			"[input:zeros]":       table(data.CSV[sale](c.file("in", "city,cents\nUlm,n/a\n"))).Source(),
			"[changed:sale.City]": table(data.CSV[sale](c.file("in", "city,cents\nK\xf6ln,1\n"))).Source(),
		} {
			_, err := run(c, export, from.To(dir))
			wantText(t, fmt.Sprint(err), want)
			wantText(t, string(must(os.ReadFile(dir+"/part-00000.jsonl"))), goodSale)
			must(os.Stat(dir + "/_SUCCESS"))
		}
	})
}

func TestStrict_FailsIfOneRecordLacksAValue(t *testing.T) {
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
	cached := data.MapReduce("cached", func(context.Context, order, func(int, int)) error { return nil }, sum).
		Reuse(data.Reuse{Version: "1"}).Strict()
	lax := data.Map("lax", func(context.Context, order, func(sale)) error { return nil })
	accepting := sortSales.Strict("absent:Cents")
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(cached, lax, publish.Strict(), accepting)
		for _, test := range []struct {
			read  func(string) data.Source[order]
			file  string
			fails bool
		}{
			{read: data.JSONLines[order], file: goodSale + renamedSale, fails: true},
			{read: data.JSONLines[order], file: goodSale + `{"city":"Ulm","cents":null}`, fails: true},
			{read: data.JSONLines[order], file: goodSale + `{"city":null,"cents":0}` + "\n" + `{"city":"cut`},
			{read: data.CSV[order], file: header + "Ulm,7,1,1\nUlm,,1,1\n", fails: true},
			{read: data.CSV[order], file: header + ",0,,\nUlm,,bad,\n"},
			{read: parquet.Rows[order], file: parquetOf(nullable{}), fails: true},
			{read: parquet.Rows[order], file: parquetOf(nullable{Cents: new(0)})},
		} {
			want := "<nil>"
			if test.fails {
				want = "/a have no value for Cents"
			}
			source := test.read(directoryOf(t, test.file)).SkipBad(data.BadRecords{Max: 1})
			for range 2 { // the second job uses the cache
				_, err := run(c, cached, source)
				wantText(t, fmt.Sprint(err), want)
			}
			table := must(run(c, lax, source))
			if notices := table.Counters.Notices(); len(notices) > 0 {
				t.Errorf("a job that is not strict has %v", notices)
			}
			_, err := run(c, publish.Strict(), table.Source())
			wantText(t, fmt.Sprint(err), want)
			must(run(c, accepting, table.Source()))
		}
	})
}

func TestStrict_NeedsAStrictWorkerWhichMayAcceptANotice(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(readSales)
		job := must(readSales.Strict().Submit(t.Context(), c.client, data.JSONLines[sale](c.file("in", renamedSale))))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := job.Await(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("without a strict worker, the job ends with %v", err)
		}
		c.deploy(readSales.Strict("absent:city", "mixed:cents"))
		wantText(t, rows(job.Await(t.Context())), "[absent:cents]")

		tolerant := readSales.Strict("absent:cents").MapWith(sdk.Tolerate(1))
		c.deploy(tolerant, publish.Strict())
		must(0, job.Retry(t.Context()))
		must(run(c, publish.Strict(), must(job.Await(t.Context())).Source()))

		partlyBad := data.JSONLines[sale](c.file("in", strings.Repeat(goodSale, 3)+"bad\n"))
		partlyBad.SplitBytes = 40
		wantText(t, rows(run(c, tolerant, partlyBad)), "[input:incomplete]")
	})
	defer func() { wantText(t, fmt.Sprint(recover()), `Strict("cents") needs the kind and field`) }()
	readSales.Strict("cents")
}

func (c *cluster) problems() (text string) {
	must(0, c.client.Call(c.t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		for _, p := range must(api.ListProblems(ctx, new(apiv1.ListProblemsRequest))).Problems {
			text += p.GetCode() + " " + p.GetEvidence()
		}
		return nil
	}))
	return text
}

func TestSchedule_ShowsTheNoticesOfChildJobs(t *testing.T) {
	checkScheduledNotices(t, nil)
}

func TestSchedule_ShowsNoticesUnderACodec(t *testing.T) {
	checkScheduledNotices(t, must(sdk.NewAESGCM("1", map[string][]byte{"1": make([]byte, 32)})))
}

func checkScheduledNotices(t *testing.T, codec sdk.Codec) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.useCodec(codec)
		accepting := publish.Strict("absent:city")
		last := accepting
		daily := durable.Define("daily", func(ctx context.Context, path string) (int64, error) {
			table, err := durable.Call(ctx, readSales, data.JSONLines[sale](path).SkipBad(data.BadRecords{Max: 5}))
			if err == nil {
				table, err = durable.Call(ctx, last, table.Source())
			}
			return table.Rows, err
		})
		c.deploy(daily, readSales, sortSales, accepting)
		path := c.file("in", "")
		must(0, daily.Schedule(t.Context(), c.client, path, sdk.Schedule{Name: "daily", Cron: "0 2 * * *"}))
		runDay := func(day int, text string) (warnings, problems string) {
			must(0, os.WriteFile(path, []byte(text), 0o644))
			id := must(c.client.TriggerSchedule(t.Context(), "daily", time.Date(1999, 12, day, 2, 0, 0, 0, time.UTC)))
			must(daily.Attach(c.client, id).Await(t.Context()))
			return strings.Join(must(c.client.Status(t.Context(), id)).GetWarnings(), "\n"), c.problems()
		}

		warnings, problems := runDay(1, `{"cents":1}`)
		wantText(t, warnings, "(read) has an accepted notice")
		if problems != "" {
			t.Errorf("an accepted notice is the problem %s", problems)
		}
		last = sortSales
		warnings, problems = runDay(2, renamedSale+"bad\nbad\n")
		wantText(t, warnings, "(read) has skipped 2 bad records")
		wantText(t, warnings, "[absent:cents]")
		wantText(t, problems, "1 notice and 2 skipped records")
		_, problems = runDay(3, goodSale)
		wantText(t, problems, "DATA_NOTICES")
		if warnings, problems = runDay(2, goodSale); warnings+problems != "" {
			t.Errorf("after the correction: %s %s", warnings, problems)
		}
	})
}
