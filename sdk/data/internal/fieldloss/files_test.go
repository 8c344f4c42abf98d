package fieldloss_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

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

func TestFiles_ThatDisagreeAreNamed(t *testing.T) {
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
		ID, Price float64
		At        time.Time
		When      *int32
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
			rows   string
			want   []string
		}{
			{source: documents(with, with, without), want: []string{"/c, but has one in"}},
			{source: documents(long, with), want: []string{"/a, but has one in"}},
			{source: documents(with, `{"id":null}`), want: []string{"[absent:ID]"}},
			{source: documents(long+with, `{"id":""}`, "\n")},
			{source: documents(`{"id":null}`)},
			{source: tables(textual{ID: new("1"), When: "2024-03-01 10:00:00"}), rows: "[{10 1200}]"},
			{source: tables(textual{When: "2024-03-01T10:00:00Z"}), want: []string{"/b, but has one in"}},
			{
				source: tables(drifted{ID: 1, Price: 12, At: at}), rows: "[{0 12} {10 1200}]",
				want: []string{"[mixed:ID]", "[changed:Price]", "/b, and decimal in", "timestamp in units of 1ms"},
			},
		} {
			must(run(c, mapOnly, test.source))
			c.wantLogged(test.want...)
			test.source.SplitBytes = 256
			for range 2 { // the second job uses the cache
				wantText(t, rows(must(run(c, cached, test.source)), nil), test.rows)
				c.wantLogged(test.want...)
			}
		}
		_, err := run(c, mapOnly, tables(drifted{When: new(int32(1))}))
		wantText(t, fmt.Sprint(err), "column When (integer) cannot be read into time.Time")
	})
}

func TestFiles_WithAnEmptyCSVColumnAreNamed(t *testing.T) {
	const header = "city,cents\n"
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(readSales)
		must(run(c, readSales, data.CSV[sale](directoryOf(t, header+"Ulm,7\nUlm,\n", header+",7\n", header))))
		c.wantLogged()
		must(run(c, readSales, data.CSV[sale](directoryOf(t, header+"Ulm,7\n", header+"Ulm,\n"))))
		c.wantLogged("/b, but has one in")
	})
}

type uuid [16]byte

func (u uuid) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, u[:]), nil }

func (u *uuid) UnmarshalText(text []byte) error {
	_, err := hex.Decode(u[:], text)
	return err
}

func TestKeys_WithOneTextForEachValueHaveNoNotice(t *testing.T) {
	type key struct {
		User uuid
		From netip.Addr
	}
	byKey := func(_ context.Context, n int, emit func(key, int)) error { emit(key{}, n); return nil }
	joined := data.Join("joined", byKey, byKey, func(context.Context, key, int, int, func(int)) error { return nil })
	sorted := data.Sort("sorted", byKey)
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(joined, sorted)
		must(run(c, joined, data.Both(data.List(1), data.List(2))))
		c.wantLogged()
		must(run(c, sorted, data.List(1)))
		c.wantLogged("[key:netip.Addr]") // 10.0.0.1 sorts before 9.0.0.1
	})
}
