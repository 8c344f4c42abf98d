package data

import (
	"reflect"
	"testing"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// The texts are those of release 0.8.
func TestIdentity_KeepsItsBytes(t *testing.T) {
	const unset = `format.Options{Encoding:"", SkipLines:0, TimeLayouts:[]string(nil), Delimiter:0, NoHeader:false, ` +
		`Columns:[]string(nil), Null:[]string(nil), DecimalComma:false, NoQuotes:false, StrictQuotes:false, ` +
		`SkipBlankRows:false, KeepBlankRows:false`
	const set = `format.Options{Encoding:"latin1", SkipLines:2, TimeLayouts:[]string{}, Delimiter:59, NoHeader:true, ` +
		`Columns:[]string{"a", "é\"\n"}, Null:[]string{"\xff"}, DecimalComma:false, NoQuotes:true, ` +
		`StrictQuotes:false, SkipBlankRows:true, KeepBlankRows:false, StrictHeader:true}`
	options := format.Options{
		Encoding: "latin1", SkipLines: 2, TimeLayouts: []string{}, Delimiter: ';', NoHeader: true,
		Columns: []string{"a", "é\"\n"}, Null: []string{"\xff"}, NoQuotes: true, SkipBlankRows: true,
		StrictHeader: true,
	}
	for _, test := range []struct{ name, got, want string }{
		{name: "scan, unset", got: scanIdentity(format.Options{}), want: unset + ", StrictHeader:false}"},
		{name: "scan, set", got: scanIdentity(options), want: set},
		{name: "reuse, unset", got: reuseIdentity(format.Options{}), want: unset + "}"},
		{name: "reuse, set", got: reuseIdentity(options), want: set},
		{name: "nil counters", got: countersIdentity(nil), want: "map[string]int64(nil)"},
		{name: "no counters", got: countersIdentity(map[string]int64{}), want: "map[string]int64{}"},
		{
			name: "counters",
			got:  countersIdentity(map[string]int64{"b": -2, "a\t": 1}),
			want: `map[string]int64{"a\t":1, "b":-2}`,
		},
	} {
		if test.got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", test.name, test.got, test.want)
		}
	}
}

// An option that the identity left out would let a job reuse results that were read in another way.
func TestIdentity_CoversEveryOption(t *testing.T) {
	for field := range reflect.TypeFor[format.Options]().Fields() {
		var options format.Options
		switch value := reflect.ValueOf(&options).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.String:
			value.SetString("x")
		case reflect.Bool:
			value.SetBool(true)
		case reflect.Slice:
			value.Set(reflect.MakeSlice(field.Type, 1, 1))
		default:
			value.SetInt(1)
		}
		if reuseIdentity(options) == reuseIdentity(format.Options{}) {
			t.Errorf("the option %s does not change the identity: add it to identity.go", field.Name)
		}
	}
}
