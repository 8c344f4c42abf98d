package fieldloss_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

func keepUlm(_ context.Context, s sale, emit func(string, int)) error {
	if s.City != "Ulm" {
		return data.Reject(errors.New("not in Ulm"))
	}
	emit(s.City, s.Cents)
	return nil
}

func keepUlmRow(ctx context.Context, r data.Row[data.NoKey, sale], emit func(string, int)) error {
	return keepUlm(ctx, r.Value, emit)
}

func TestSkipBad_FailsIfAllRecordsOfAnInputAreRejected(t *testing.T) {
	add := func(a, b int) int { return a + b }
	ofTable := data.ReduceByKey("table", keepUlmRow, add).Written(data.AsCSV)
	ofFile := data.ReduceByKey("file", keepUlm, add)
	mapped := data.Map("mapped", func(ctx context.Context, s sale, _ func(int)) error {
		return keepUlm(ctx, s, func(string, int) {})
	})
	match := func(context.Context, string, int, int, func(int)) error { return nil }
	joined := data.Join("joined", keepUlm, keepUlm, match).Reuse(data.Reuse{Version: "1"})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(readSales, ofTable, ofFile, mapped, joined)
		const label = "are bad, which SkipBad does not allow"
		limit := data.BadRecords{Share: 1}
		good := data.List(sale{City: "Ulm", Cents: 7})
		bad := data.List(slices.Repeat([]sale{{City: "Bonn", Cents: 7}}, 10)...)

		dir := t.TempDir()
		must(run(c, ofTable, must(run(c, readSales, good.And(bad))).Source().SkipBad(limit).To(dir)))
		_, err := run(c, ofTable, must(run(c, readSales, bad)).Source().SkipBad(limit).To(dir))
		wantText(t, fmt.Sprint(err), label)
		wantText(t, string(must(os.ReadFile(dir+"/part-00000.csv"))), "Ulm,7")

		splits := func(row string) data.Source[sale] {
			file := c.file("in", "city,cents\n"+strings.Repeat(row, 10))
			source := data.CSV[sale](file).SkipBad(limit)
			source.SplitBytes = 30
			return source
		}
		_, err = run(c, ofFile, splits("Bonn,7\n"))
		wantText(t, fmt.Sprint(err), label)
		_, err = run(c, mapped, splits("Bonn,7\n"))
		wantText(t, fmt.Sprint(err), label)
		_, err = run(c, ofFile, splits("Bonn,7\n").And(good))
		wantText(t, fmt.Sprint(err), label)
		_, err = run(c, ofFile, splits("Ulm,bad\n"))
		wantText(t, fmt.Sprint(err), label)

		for range 2 { // the second time, the good side is in the cache
			_, err = run(c, joined, data.Both(good, bad).SkipBad(limit))
			wantText(t, fmt.Sprint(err), label)
			must(run(c, joined, data.Both(good, bad.And(good)).SkipBad(limit)))
		}
	})
}
