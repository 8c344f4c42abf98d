package data

import (
	"reflect"
	"testing"
)

func TestInferFormats(t *testing.T) {
	type row struct{ A int }
	for _, c := range []struct {
		record any
		in     Input
		want   string // "" for an error
	}{
		{"", Input{Pattern: "/logs"}, "lines"},
		{"", Input{Pattern: "/*.csv"}, "lines"},
		{File{}, Input{Pattern: "/*.parquet"}, "files"},
		{row{}, Input{Pattern: "/*.TSV.gz"}, "csv"},
		{row{}, Input{Pattern: "s3://b/*.ndjson"}, "jsonl"},
		{row{}, Input{Pattern: "/*.snappy.parquet"}, "parquet"},
		{row{}, Input{Pattern: "/a.csv/*"}, ""},
		{row{}, Input{Pattern: "/*.csv", Format: "jsonl"}, "jsonl"},
		{Either[row, string]{}, Input{Pattern: "/*.csv"}, ""},
		{Either[row, string]{}, Input{Pattern: "/*.csv", Side: 2}, "lines"},
	} {
		inputs := []Input{c.in}
		if err := inferFormats(inputs, reflect.TypeOf(c.record)); inputs[0].Format != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%T from %s: %q, %v", c.record, c.in.Pattern, inputs[0].Format, err)
		}
	}
}
