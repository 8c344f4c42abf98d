package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// A fold receives every result of its items, even if there are more than one read-ahead holds,
// their sizes vary widely, and some items have failed.
func TestNextResults_AFoldGetsAllThatIsThere(t *testing.T) {
	const items, fanIn = 2500, 1000
	result := func(i int) string {
		if i%600 == 5 {
			return fmt.Sprintf("%q", strings.Repeat("x", 150<<10))
		}
		return fmt.Sprint(i)
	}
	gap := func(i int) bool { return i%7 == 3 || i > 1200 && i < 2000 }
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false // too slow for so many items
	h.Apply(fsmtest.OpenWorker("w", fsmtest.BenchBatch, "t", "sum"))
	h.Run(t, h.Apply(fsmtest.Submit("map", fsmtest.MapFold(t, fanIn, dag.Options{Tolerate: items}), "[0"+strings.Repeat(",0", items-1)+"]")),
		func(g kernel.Grant, in string) *fsmpb.Command {
			if g.Kind == "t" {
				if i := int(g.Task.Shard); !gap(i) {
					return fsmtest.Complete(g, result(i))
				}
				return fsmtest.Failure(g, "no", true)
			}
			node := dag.NodeOf(g.Task.Shard)
			if node.Level == 2 {
				return fsmtest.Complete(g, in)
			}
			var want []string
			for i := int(node.Index) * fanIn; i < min(items, int(node.Index+1)*fanIn); i++ {
				if !gap(i) {
					want = append(want, result(i))
				}
			}
			if in != "["+strings.Join(want, ",")+"]" {
				t.Errorf("node %d gets %d bytes, not the %d results that are there", node.Index, len(in), len(want))
			}
			return fsmtest.Complete(g, fmt.Sprint(len(want)))
		})
	left := 0
	for i := range items {
		if !gap(i) {
			left++
		}
	}
	var sums [3]int
	if _, err := fmt.Sscanf(h.Result(fsmtest.JobID("map")), "[%d,%d,%d]", &sums[0], &sums[1], &sums[2]); err != nil || sums[0]+sums[1]+sums[2] != left {
		t.Errorf("%v results in the end, want %d: %v", sums, left, err)
	}
}
