//go:build full

package cli

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/internal/matrix"
)

func TestSliceOf_SlicesWithDifferentSeedsCoverTheTier(t *testing.T) {
	want := map[string]int{}
	got := map[string]int{}
	for i, slice := range []string{"", "1/3", "2/3", "3/3"} {
		cells, _, err := matrix.Cells("nightly", uint64(1+i))
		if err != nil {
			t.Fatal(err)
		}
		if cells, err = sliceOf(cells, slice); err != nil {
			t.Fatal(err)
		}
		t.Logf("slice %q has %d cells", slice, len(cells))
		for _, cell := range cells {
			if slice == "" {
				want[cell.Workload]++
			} else {
				got[cell.Workload]++
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("cells of each workload (-tier +slices):\n%s", diff)
	}
}

func TestSliceOf_RejectsWhatWouldRunNothing(t *testing.T) {
	for _, slice := range []string{"0/3", "4/3", "3", "1/0", "a/b", "5/5", "1/2/3"} {
		if _, err := sliceOf(make([]matrix.Cell, 4), slice); err == nil {
			t.Errorf("--slice %s is accepted", slice)
		}
	}
}
