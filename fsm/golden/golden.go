// Package golden pins the bytes of records: each package of the state machine has its own in testdata/records.golden. They are in the stores
// of running clusters, so a line there may be added, and never changes.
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

	"github.com/fanfold/fanfold/dag/fuzz"
	"github.com/fanfold/fanfold/fsm/record"
)

// ID stands for any id.
var ID = func() [16]byte {
	s := sha256.Sum256([]byte("golden"))
	return [16]byte(s[:16])
}()

// Record is one of a kind, with every field set.
type Record struct {
	Name   string
	Encode func() []byte
	Decode func([]byte) any // panics when it cannot read it
	Want   any              // what Decode gives
}

// Test compares records with their pinned bytes, checks that each comes back whole, and that one of an unknown version is not read.
// A damaged one is read, or is a record.Fault: no other panic, and no memory for a size that it only claims.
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
			batch := fuzz.Batch{Seeds: [][]byte{r.Encode()}, Mutations: 500}
			if strings.HasPrefix(r.Name, "job") {
				batch.Memory = 512 << 20 // it may say that other records have a million steps of it
			}
			batch.Test(t, func(_ *testing.T, b []byte) {
				defer record.Catch(new(error))
				r.Decode(b)
			})
		})
	}
}
