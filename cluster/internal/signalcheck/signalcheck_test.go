package signalcheck

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestFields_NamesTheFieldsThatDiffer(t *testing.T) {
	for _, c := range []struct{ example, value, want string }{
		{example: `{"yes":false}`, value: `{"yes":true}`, want: "<nil>"},
		{example: `{"tags":{}}`, value: `{"tags":{"any":1}}`, want: "<nil>"},
		{example: "", value: `{"any":1}`, want: "<nil>"},
		{example: `{"yes":false}`, value: `true`, want: `the value must be like {"yes":false}`},
		{example: `{"yes":false}`, value: `{"yes":"true"}`, want: `yes must be like false`},
		{example: `{"yes":false}`, value: `{"yes":null}`, want: `yes must be like false`},
		{example: `[{"n":0}]`, value: `[{"n":1},{}]`, want: `the field "1.n" is missing`},
		{
			example: `{"vote":{"yes":false}}`, value: `{"vote":{"yse":true}}`,
			want: `the field "vote.yes" is missing; the job is not known to read "vote.yse"`,
		},
	} {
		if got := fmt.Sprint(Fields(c.example, []byte(c.value))); got != c.want {
			t.Errorf("%s for %s: got %s, want %s", c.value, c.example, got, c.want)
		}
	}
}

func TestKinds_RejectsOnlyWhatCannotDecode(t *testing.T) {
	for _, c := range []struct{ example, value, want string }{
		{example: `""`, value: `{"plan":"pro"}`, want: `the value must be like ""`},
		{example: `[{"n":0}]`, value: `[{},{"n":"1"}]`, want: `1.n must be like 0`},
		{example: `""`, value: `null`, want: "<nil>"},
		{example: `""`, value: dag.EncodedMark + `"x"}`, want: "<nil>"},
		{example: `{"a":0,"b":null,"c":0}`, value: `{"a":null,"b":[],"d":1}`, want: "<nil>"},
		{example: "", value: `1`, want: "<nil>"},
	} {
		if got := fmt.Sprint(Kinds(c.example, []byte(c.value))); got != c.want {
			t.Errorf("%s for %s: got %s, want %s", c.value, c.example, got, c.want)
		}
	}
}
