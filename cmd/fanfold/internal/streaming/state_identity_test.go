package streaming

import (
	"reflect"
	"testing"
)

// The texts are those of release 0.8.
func TestIdentity_KeepsItsBytes(t *testing.T) {
	for _, test := range []struct {
		name   string
		config Config
		want   string
	}{
		{
			name: "unset",
			want: `[]interface {}{"", false, "/home", []string(nil), "", streaming.Spec{Mapper:"", Combiner:"", ` +
				`Reducer:"", Partitions:0, KeyFields:0, Numeric:[]int(nil), CombineFiles:false, Store:"", ` +
				`Files:[]string(nil), Variables:[]string(nil), Lenient:false, Descending:[]int(nil), Separator:0x0, ` +
				`Timeout:0, Env:[]string(nil), Depth:0, Manifest:false}, []string(nil), 0, 0}`,
		},
		{
			name: "set",
			config: Config{
				Cluster: "a:7400", Remote: true, Inputs: []string{"*.log", "é\xff"}, Output: "out",
				Files: []string{}, SplitBytes: 1 << 20, SkipLines: 1,
				Spec: Spec{
					Mapper: `cut -d"," -f1`, Combiner: "sum", Reducer: "\x00", Partitions: 8, KeyFields: 2,
					Numeric: []int{1, 2}, CombineFiles: true, Store: "s3://b", Files: []string{"f"},
					Variables: []string{"V"}, Descending: []int{}, Separator: ',', Timeout: 5,
					Env: []string{"A=1"}, Depth: 3, Manifest: true,
				},
			},
			want: `[]interface {}{"a:7400", true, "/home", []string{"*.log", "é\xff"}, "out", ` +
				`streaming.Spec{Mapper:"cut -d\",\" -f1", Combiner:"sum", Reducer:"\x00", Partitions:8, KeyFields:2, ` +
				`Numeric:[]int{1, 2}, CombineFiles:true, Store:"s3://b", Files:[]string{"f"}, ` +
				`Variables:[]string{"V"}, Lenient:false, Descending:[]int{}, Separator:0x2c, Timeout:5, ` +
				`Env:[]string{"A=1"}, Depth:3, Manifest:true}, []string{}, 1048576, 1}`,
		},
	} {
		if got := test.config.identity("/home", test.config.Spec); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", test.name, got, test.want)
		}
	}
}

// A field that the identity left out would let a command resume the results of a different one.
func TestIdentity_CoversEveryFieldOfSpec(t *testing.T) {
	for field := range reflect.TypeFor[Spec]().Fields() {
		var spec Spec
		switch value := reflect.ValueOf(&spec).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.String:
			value.SetString("x")
		case reflect.Bool:
			value.SetBool(true)
		case reflect.Slice:
			value.Set(reflect.MakeSlice(field.Type, 1, 1))
		case reflect.Uint8:
			value.SetUint(1)
		default:
			value.SetInt(1)
		}
		if spec.identity() == (Spec{}).identity() {
			t.Errorf("Spec.%s does not change the identity: add it to state_identity.go", field.Name)
		}
	}
}
