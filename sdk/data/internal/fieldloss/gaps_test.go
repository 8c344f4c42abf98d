package fieldloss_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	library "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

// withoutNullCounts returns a Parquet file whose footer does not count nulls.
func withoutNullCounts(file string) string {
	footer := must(library.OpenFile(strings.NewReader(file), int64(len(file)))).Metadata()
	for _, group := range footer.RowGroups {
		for i := range group.Columns {
			group.Columns[i].MetaData.Statistics.NullCount = 0
		}
	}
	doc := must(thrift.Marshal(new(thrift.CompactProtocol), footer))
	end := len(file) - 8
	start := end - int(binary.LittleEndian.Uint32([]byte(file[end:])))
	return file[:start] + string(binary.LittleEndian.AppendUint32(doc, uint32(len(doc)))) + "PAR1"
}

func TestInput_FindsAGapAtAnyDepth(t *testing.T) {
	type amount struct{ Cents int }
	type order struct {
		Tip    *amount
		Items  []amount
		Counts []int
		Taxes  map[string]int
		ID     int8
	}
	type nullAmount struct{ Cents *int }
	type nullable struct {
		Tip    *nullAmount
		Items  []nullAmount
		Counts []*int
		Taxes  map[string]*int
		ID     *int
	}
	one := new(1)
	read := data.Map("read", func(context.Context, order, func(int)) error { return nil })
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(read)
		check := func(source data.Source[order], want string) {
			t.Helper()
			_, err := run(c, read, source)
			wantText(t, fmt.Sprint(err), want)
		}
		const good = `{"ID":1,"Tip":{"Cents":1}}` + "\n"
		for _, test := range []struct {
			row  nullable
			want string
		}{
			{row: nullable{ID: one}, want: "<nil>"},
			{row: nullable{}, want: "ID: the value is missing"},
			{row: nullable{ID: one, Tip: &nullAmount{}}, want: "Cents: the value is missing"},
			{row: nullable{ID: one, Items: []nullAmount{{one}, {}}}, want: "Cents: the value is missing"},
			{row: nullable{ID: one, Counts: []*int{one, nil}}, want: "Counts: the value is missing"},
			{row: nullable{ID: one, Taxes: map[string]*int{"a": nil}}, want: ": the value is missing"},
		} {
			check(parquet.Rows[order](directoryOf(t, withoutNullCounts(parquetOf(test.row)))), test.want)
			check(data.JSONLines[order](directoryOf(t, good+string(must(json.Marshal(test.row))))), test.want)
		}
		const table = "Tip,Items,Counts,ID,Taxes\n,,,1,\n"
		check(data.CSV[order](directoryOf(t, table)), "<nil>")
		check(data.CSV[order](directoryOf(t, table+"null,,, ,\n")), "ID: the value is missing")
		dashes := data.ReadOptions{Null: []string{"-"}}
		check(data.CSV[order](directoryOf(t, table+",,,-,\n")).With(dashes), "ID: the value is missing")
	})
}

func TestDecoder_FindsAGapInAnyFieldOfAWideStruct(t *testing.T) {
	var fields []reflect.StructField
	var members []string
	for i := range 130 {
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: reflect.TypeFor[int]()})
		members = append(members, fmt.Sprintf(`"F%d":1`, i))
	}
	whole := "{" + strings.Join(members, ",") + "}"
	for _, name := range []string{"F0", "F63", "F64", "F129"} {
		var d format.Decoder
		read := func(doc string) error { return d.JSON([]byte(doc), reflect.New(reflect.StructOf(fields)).Interface()) }
		must(0, read(whole))
		wantText(t, fmt.Sprint(read(strings.Replace(whole, name, "renamed", 1))), name+": the value is missing")
	}
}

func TestInput_FindsAGapInAColumnOfJSONText(t *testing.T) {
	type text struct{ Total, Counts, At string }
	type order struct {
		Total  struct{ Cents int } `parquet:",json"`
		Counts []int               `parquet:",json"`
		At     time.Time           `parquet:",json"`
	}
	read := data.Map("read", func(context.Context, order, func(int)) error { return nil })
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(read)
		const at = `"2024-03-02T00:00:00Z"`
		for row, want := range map[text]string{
			{`{"Cents":1}`, `[1]`, at}:       "<nil>",
			{`{"Amount":1}`, `[1]`, at}:      "Cents: the value is missing",
			{`{"Cents":1}`, `[1, null]`, at}: "Counts: the value is missing",
			{`{"Cents":1}`, `[1]`, `null`}:   "At: the value is missing",
		} {
			source := parquet.Rows[order](directoryOf(t, parquetOf(row)))
			_, err := run(c, read, source)
			wantText(t, fmt.Sprint(err), want)
		}
	})
}
