// Package golden tests that the encoding of stored records does not change. Each
// package of the state machine pins its records in its own testdata/records.golden. Running
// clusters store these bytes, so lines may be added to such a file but never changed.
package golden

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// ID is the value for every ID field of a sample record.
var ID = func() [16]byte {
	s := sha256.Sum256([]byte("golden"))
	return [16]byte(s[:16])
}()

// Record is a sample of one record type, with every field set.
type Record struct {
	Name   string
	Encode func() []byte
	Decode func([]byte) any // panics on invalid bytes
	Want   any              // the expected result of Decode
}

// Test checks that each record encodes to its pinned bytes, decodes to Want, and is rejected if its
// version is unknown. It also decodes randomly damaged copies, which may succeed or panic with a
// record.Fault, but must neither panic otherwise nor allocate memory for a size that they merely
// claim.
func Test(t *testing.T, records []Record) {
	datadriven.RunTest(t, "testdata/records.golden", func(t *testing.T, d *datadriven.TestData) string {
		var b strings.Builder
		for _, r := range records {
			fmt.Fprintf(&b, "%s %x\n", r.Name, r.Encode())
		}
		return b.String()
	})
	for _, r := range records {
		if diff := cmp.Diff(r.Want, r.Decode(r.Encode()), cmp.Exporter(func(reflect.Type) bool { return true })); diff != "" {
			t.Errorf("%s came back otherwise (-want +got)\n%s", r.Name, diff)
		}
		b := r.Encode()
		b[0] = 99
		func() {
			defer func() {
				switch why := recover().(type) {
				case nil:
					t.Errorf("%s of an unknown version was read", r.Name)
				case runtime.Error:
					t.Errorf("%s of an unknown version: %v", r.Name, why)
				}
			}()
			r.Decode(b)
		}()
		t.Run(r.Name, func(t *testing.T) {
			batch := testrun.FuzzBatch{Seeds: [][]byte{r.Encode()}, Mutations: 500}
			if strings.HasPrefix(r.Name, "job") {
				batch.Memory = 512 << 20 // a job record may claim a million steps stored in other records
			}
			batch.Test(t, func(_ *testing.T, b []byte) {
				defer record.Catch(new(error))
				r.Decode(b)
			})
		})
	}
}
