package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// RemoveSome deletes at most the given number of a namespace's schedules, and returns how many it
// deleted.
func (t Tx) RemoveSome(namespace string, most int) (removed int) {
	var names []string
	low := keySchedule(namespace, "")
	t.Ascend(low, record.PrefixEnd(low), most, func(k, _ []byte) { names = append(names, string(k[len(low):])) })
	for _, name := range names {
		t.Spend(4 * kernel.KeyCost)
		t.DeleteSchedule(&fsmpb.DeleteSchedule{Namespace: namespace, Name: name})
	}
	return len(names)
}
