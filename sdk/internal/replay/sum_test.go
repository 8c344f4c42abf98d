package replay

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// The checksums are those of release 0.4, built with Go 1.26. Journals store them.
func TestSumOfInput_DoesNotDependOnTheGoRelease(t *testing.T) {
	const text = "<é\xc3\ufffd\u2028\b\U0001fa89"
	var sums []uint64
	for _, v := range []any{
		text, []string{text}, map[string]any{text: text, "\uff00": 1e21, "\U0001f600": float32(0.1), "zero": 0},
		[]float64{1e-7, 5e-324, 1.0 / 3}, time.Unix(1, 5).UTC(), json.RawMessage(`{"b":1.0E1, "a":"\ud800","b":[{}]}`),
	} {
		doc, err := jsontype.Marshal(reflect.TypeOf(v), v)
		if err != nil {
			t.Fatal(err)
		}
		sums = append(sums, sumOfInput("job", doc))
	}
	const want = "[899458688dec6864 7a155a1d6ae875ae 6d158be677373ed5 433bf96b196e6378 c6da16532d0b1537 7de5700a89a2d278]"
	if got := fmt.Sprintf("%x", sums); got != want {
		t.Errorf(" got %s\nwant %s", got, want)
	}
}
