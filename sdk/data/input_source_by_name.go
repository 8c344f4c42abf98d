package data

import (
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

// A caller that starts a job by name writes its Source as JSON, and may leave out the format.

func (hooks) ExampleOf(t reflect.Type) string {
	if t.ConvertibleTo(reflect.TypeFor[sourceSpec]()) {
		return mapreduce.SourceExample
	}
	return ""
}

// inferFormats gives a format to the inputs that have only a pattern.
func inferFormats(inputs []Input, record reflect.Type) error {
	for i := range inputs {
		in := &inputs[i]
		if in.Format != "" || in.Pattern == "" {
			continue
		}
		if _, two := reflect.New(record).Interface().(interface{ side(int) any }); two && in.Side == 0 {
			return sdk.Permanent(fmt.Errorf(`the job reads two sources: add "side": 1 or 2 to the input %s`, in.Pattern))
		}
		if in.Format = inferFormat(in.Pattern, reflect.TypeOf(target(reflect.New(record).Interface(), in.Side)).Elem()); in.Format == "" {
			return sdk.Permanent(fmt.Errorf(`%s has no known extension: add "format": "csv", "jsonl" or "parquet" to the input`, in.Pattern))
		}
	}
	return nil
}

func inferFormat(pattern string, record reflect.Type) string {
	if record == reflect.TypeFor[File]() {
		return "files"
	}
	for _, extension := range slices.Backward(strings.Split(strings.ToLower(path.Base(pattern)), ".")[1:]) {
		switch {
		case extension == "parquet" || formatOf(extension) != nil:
			return extension
		case record == reflect.TypeFor[string]():
		case extension == "csv" || extension == "tsv":
			return "csv"
		case extension == "jsonl" || extension == "ndjson" || extension == "json":
			return "jsonl"
		}
	}
	if record == reflect.TypeFor[string]() {
		return "lines"
	}
	return ""
}
