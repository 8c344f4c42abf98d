//go:build full

package kernel_test

import (
	"reflect"
	"testing"
)

// TestCost_GrowsWithTheWork runs each feature at two sizes. Ten times the work may take twelve
// times as much of everything that Work counts, in Apply and in reading the inputs of tasks.
func TestCost_GrowsWithTheWork(t *testing.T) {
	for _, c := range workloads {
		t.Run(c.name, func(t *testing.T) {
			small, large := measure(t, c.n, c.run), measure(t, 10*c.n, c.run)
			t.Logf("\n%d: %+v\n%d: %+v", c.n, small, 10*c.n, large)
			for _, count := range reflect.VisibleFields(reflect.TypeOf(small)) {
				a, b := reflect.ValueOf(small).FieldByIndex(count.Index).Int(), reflect.ValueOf(large).FieldByIndex(count.Index).Int()
				// A count may begin at a threshold, such as the size of a lane's window.
				if slack := int64(10 * c.n); b > 12*a+slack {
					t.Errorf("%s: %d for a size of %d, and %d for %d", count.Name, a, c.n, b, 10*c.n)
				}
			}
		})
	}
}
