package fieldloss_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/parquet"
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

func TestStrict_FailsIfAllRecordsOfAnInputAreRejected(t *testing.T) {
	add := func(a, b int) int { return a + b }
	ofTable := data.ReduceByKey("table", keepUlmRow, add).Strict().Written(data.AsCSV)
	ofFile := data.ReduceByKey("file", keepUlm, add).Strict()
	mapped := data.Map("mapped", func(ctx context.Context, s sale, _ func(int)) error {
		return keepUlm(ctx, s, func(string, int) {})
	}).Strict()
	match := func(context.Context, string, int, int, func(int)) error { return nil }
	joined := data.Join("joined", keepUlm, keepUlm, match).Reuse(data.Reuse{Version: "1"}).Strict()
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(readSales, ofTable, ofFile, mapped, joined)
		const label = "[input:skipped]"
		limit := data.BadRecords{Share: 1}
		good := data.List(sale{City: "Ulm", Cents: 7})
		bad := data.List(sale{City: "Bonn", Cents: 7}, sale{City: "Kiel", Cents: 7})

		dir := t.TempDir()
		must(run(c, ofTable, must(run(c, readSales, good.And(bad))).Source().SkipBad(limit).To(dir)))
		_, err := run(c, ofTable, must(run(c, readSales, bad)).Source().SkipBad(limit).To(dir))
		wantText(t, fmt.Sprint(err), label)
		wantText(t, string(must(os.ReadFile(dir+"/part-00000.csv"))), "Ulm,7")

		splits := func(row string) data.Source[sale] {
			file := c.file("in", "city,cents\n"+strings.Repeat(row, 6))
			source := data.CSV[sale](file).SkipBad(limit)
			source.SplitBytes = 20
			return source
		}
		_, err = run(c, ofFile, splits("Bonn,7\n"))
		wantText(t, fmt.Sprint(err), label)
		_, err = run(c, mapped, splits("Bonn,7\n"))
		wantText(t, fmt.Sprint(err), label)
		_, err = run(c, ofFile, splits("Bonn,7\n").And(good))
		wantText(t, fmt.Sprint(err), label)
		must(run(c, ofFile, splits("Ulm,bad\n"))) // as in release 0.8

		for range 2 { // the second time, the good side is in the cache
			_, err = run(c, joined, data.Both(good, bad).SkipBad(limit))
			wantText(t, fmt.Sprint(err), label)
			must(run(c, joined, data.Both(good, bad.And(good)).SkipBad(limit)))
		}
	})
}

func TestStrict_IgnoresWhatARejectedRecordLacks(t *testing.T) {
	type order struct {
		City   string
		Cents  int
		Coupon *struct{ Percent int } `json:",omitempty"`
	}
	type nullable struct {
		City  string
		Cents *int
	}
	parquetFile := func(rows ...nullable) string {
		var file strings.Builder
		w := must(format.OutputOf("parquet")(&file, format.Fields(reflect.TypeFor[nullable]())))
		for _, row := range rows {
			must(0, w.Write(reflect.ValueOf(row)))
		}
		must(0, w.Close())
		return file.String()
	}
	strict := data.Map("strict", func(ctx context.Context, o order, _ func(int)) error {
		return keepUlm(ctx, sale{City: o.City}, func(string, int) {})
	}).Strict()
	const (
		table    = "city,cents,coupon\nUlm,7,\n"
		kept     = `{"city":"Ulm"}` + "\n"
		rejected = `{"city":"Bonn"}` + "\n"
		absent   = "[absent:Cents]"
	)
	whole := nullable{City: "Ulm", Cents: new(7)}
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(strict)
		for _, test := range []struct {
			read func(string) data.Source[order]
			file string
			want string
		}{
			{read: data.JSONLines[order], file: rejected + goodSale + `{"cents":null}`},
			{read: data.JSONLines[order], file: goodSale + `{"heartbeat":1}`},
			{read: data.JSONLines[order], file: goodSale + `{"coupon":{}}`},
			{read: data.JSONLines[order], file: goodSale + rejected + kept, want: absent},
			{read: data.JSONLines[order], file: goodSale + kept + rejected, want: absent},
			{read: data.CSV[order], file: table + "Bonn,,\nBonn,n/a,{}\n"},
			{read: data.CSV[order], file: table + "Ulm,,\nBonn,,\n", want: absent},
			{read: data.CSV[order], file: table + "Ulm,n/a,\nBonn,n/a,\n", want: "[input:zeros]"},
			{read: parquet.Rows[order], file: parquetFile(whole, nullable{})},
			{read: parquet.Rows[order], file: parquetFile(whole, nullable{}, nullable{City: "Ulm"}), want: absent},
			{read: parquet.Rows[order], file: parquetFile(whole, nullable{City: "Ulm"}, nullable{}), want: absent},
		} {
			_, err := run(c, strict, test.read(directoryOf(t, test.file)).SkipBad(data.BadRecords{Max: 2}))
			if test.want != "" {
				wantText(t, fmt.Sprint(err), test.want)
			} else if err != nil {
				t.Errorf("%.80q: got %v, want success", test.file, err)
			}
		}
	})
}
