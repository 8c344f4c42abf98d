package kernel_test

import (
	"bytes"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// A cached job must not refer to the bytes of the log entry that submitted it.
func TestSubmitJob_NothingOfTheEntryStays(t *testing.T) {
	h := fsmtest.NewHarness(t) // its Apply zeroes each entry afterwards
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), "1")
	s := c.GetSubmitJob()
	s.Namespace, s.Key = "space", "key"
	s.Options, _ = proto.Marshal(&fsmpb.JobOptions{Partition: "part"})
	h.Apply(c)
	namespaces, kinds, key, options, o := h.M.Strings(fsmtest.JobID("a"))
	if key != "key" || !bytes.Equal(options, s.Options) || o.Partition != "part" {
		t.Errorf("the job has become %q, %x, %v", key, options, o)
	}
	for _, n := range namespaces {
		if n != "space" {
			t.Errorf("a namespace has become %q", n)
		}
	}
	if fmt.Sprint(kinds) != "[t]" {
		t.Errorf("the names of tasks have become %q", kinds)
	}
}
