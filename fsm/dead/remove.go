package dead

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// RemoveRedrives stops and deletes the redrives of a namespace. It needs no paging, because the
// whole cluster has few.
func (t Tx) RemoveRedrives(namespace string) {
	t.Scan([]byte{record.TagRedrive}, func(k, b []byte) bool {
		if d := decodeRedrive(RedriveID(k[1:]), b); d.start.Namespace == namespace {
			t.StopRedrive(&fsmpb.StopRedrive{Id: k[1:], Namespace: namespace})
			t.Del(k)
		}
		return true
	})
}
