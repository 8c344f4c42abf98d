package fieldloss_test

import (
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

// parquetOf returns a file with one row.
func parquetOf(row any) string {
	var file strings.Builder
	w := must(format.OutputOf("parquet")(&file, format.Fields(reflect.TypeOf(row))))
	must(0, w.Write(reflect.ValueOf(row)))
	must(0, w.Close())
	return file.String()
}

// directoryOf writes files named a, b and so on.
func directoryOf(t *testing.T, contents ...string) string {
	dir := t.TempDir()
	for i, content := range contents {
		must(0, os.WriteFile(filepath.Join(dir, string(rune('a'+i))), []byte(content), 0o644))
	}
	return dir
}

func TestFiles_ThatDisagreeAreAnError(t *testing.T) {
	type order struct {
		ID    string
		Price int       `json:",omitempty" parquet:",decimal(2:18)"`
		At    int64     `json:",omitempty"`
		When  time.Time `json:",omitzero"`
		Tags  []string
		Error *string
	}
	type nulls struct{ Tags, Error *int32 }
	type exact struct {
		nulls
		ID    int64
		Price int32     `parquet:",decimal(2:9)"`
		At    time.Time `parquet:",timestamp(millisecond)"`
		When  time.Time
	}
	type drifted struct {
		nulls
		ID   float64
		When *int32
	}
	type finer struct {
		nulls
		ID int32
		At time.Time
	}
	type floating struct {
		nulls
		ID    int64
		Price float64
	}
	type textual struct {
		nulls
		ID   *string
		When string
	}
	at := time.Date(2024, 3, 1, 10, 0, 0, 0, time.UTC)
	first := parquetOf(exact{ID: 1, Price: 1200, At: at, When: at})
	withCluster(t, func(t *testing.T, c *cluster) {
		cached := data.MapReduce("cached", func(_ context.Context, o order, emit func(int, int)) error {
			emit(o.When.Hour(), o.Price)
			return nil
		}, sum).Reuse(data.Reuse{Version: "1"})
		mapOnly := data.Map("map", func(context.Context, order, func(int)) error { return nil })
		c.deploy(cached, mapOnly)
		documents := func(contents ...string) data.Source[order] {
			return data.JSONLines[order](directoryOf(t, contents...))
		}
		tables := func(second any) data.Source[order] {
			return parquet.Rows[order](directoryOf(t, first, parquetOf(second)))
		}
		const with, without = `{"id":"1","error":"e","tags":[]}` + "\n", `{"key":"1","at":1}` + "\n"
		long := strings.Repeat(without, 20)
		for _, test := range []struct {
			source data.Source[order]
			want   string // the rows or the error
		}{
			{source: documents(long+with, with), want: "[{0 0}]"},
			{source: documents(strings.Repeat(without, 9), with), want: "[{0 0}]"},
			{source: documents(long, with), want: "/a: fieldloss_test.order: no document has ID"},
			{source: documents(long, long), want: "no document has ID"},
			{source: documents(`{"id":null}`), want: "[{0 0}]"},
			{source: tables(textual{ID: new("1"), When: "2024-03-01 10:00:00"}), want: "[{10 1200}]"},
			{source: tables(textual{When: "2024-03-01T10:00:00Z"}), want: "[{10 1200}]"},
			{source: tables(drifted{ID: 1}), want: "/a, and floating-point number in"},
			{source: tables(finer{At: at}), want: "At depend on its column's type, which is timestamp in units of 1ms"},
			{source: tables(floating{Price: 12}), want: "decimal tag scales only decimals"},
			{source: tables(drifted{When: new(int32(1))}), want: "column When (integer) cannot be read into time.Time"},
		} {
			if _, err := run(c, mapOnly, test.source); err != nil || test.want[0] != '[' {
				wantText(t, fmt.Sprint(err), test.want)
			}
			test.source.SplitBytes = 256
			for range 2 { // the second job uses the cache
				wantText(t, rows(run(c, cached, test.source)), test.want)
			}
		}
	})
}

type uuid [16]byte

func (u uuid) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, u[:]), nil }

func (u *uuid) UnmarshalText(text []byte) error {
	_, err := hex.Decode(u[:], text)
	return err
}

// panicOf returns the text of a declaration's panic.
func panicOf(declare func()) (text string) {
	defer func() { text = fmt.Sprint(recover()) }()
	declare()
	return ""
}

func keyedBy[K any](context.Context, int, func(K, int)) error { return nil }

func noMatch[K any](context.Context, K, int, int, func(int)) error { return nil }

func TestKeys_ThatWouldSortOrMatchByTheirTextAreRefused(t *testing.T) {
	type key struct {
		User uuid
		From netip.Addr
	}
	data.Join("joined", keyedBy[key], keyedBy[key], noMatch[key])
	wantText(t, panicOf(func() { data.Sort("sorted", keyedBy[key]) }),
		"sort by the text that the marshaler of netip.Addr")
	wantText(t, panicOf(func() { data.Join("joined", keyedBy[stamp], keyedBy[stamp], noMatch[stamp]) }),
		"match by the text")
	wantText(t, panicOf(func() {
		data.OrderValues(data.MapReduce("ordered", identity, sum), func(int) *big.Int { return nil })
	}), "marshaler of big.Int")
}

func TestCSV_NullsEmptyTextsDecimalsAndBytesAreReadBack(t *testing.T) {
	type visit struct {
		Page  *string
		Note  sql.NullString
		Count sql.NullInt64
		Cents *int `parquet:",decimal(2:18)"`
		Raw   []byte
	}
	sent := []visit{
		{},
		{
			Page: new(""), Note: sql.NullString{Valid: true}, Count: sql.NullInt64{Valid: true},
			Cents: new(-5), Raw: []byte{255},
		},
	}
	var got []visit
	visits := data.Map("visits", func(_ context.Context, _ int, emit func(visit)) error {
		emit(sent[0])
		emit(sent[1])
		return nil
	})
	receive := data.Map("receive", func(_ context.Context, v visit, _ func(int)) error {
		got = append(got, v)
		return nil
	})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(visits, receive)
		file := must(must(run(c, visits, data.List(0))).WriteRows(t.Context(), t.TempDir(), data.AsCSV))[0]
		wantText(t, string(must(file.Bytes(t.Context()))), "Page,Note,Count,Cents,Raw\n,,,,\n\"\",\"\",0,-0.05,/w==\n")
		must(run(c, receive, data.CSV[visit](file.Path)))
		if diff := cmp.Diff(sent, got); diff != "" {
			t.Error(diff)
		}
	})
}
