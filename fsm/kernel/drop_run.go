package kernel

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// maxRunKeys is up to how many keys of one kind a finished run is deleted key by key.
const maxRunKeys = 512

// dropRunKeys deletes the data of a finished run key by key. It deletes nothing and returns false
// when there are too many keys.
//
// Range tombstones would force a commit per run and slow down every read until the next flush. Keys
// that every run writes are deleted by name, because a scan steps over all their older versions.
func (t *Tx) dropRunKeys(j *Job) bool {
	var prefixes, keys [][]byte
	for _, part := range record.PartsOfRun {
		switch part {
		case record.PartInput, record.PartLog: // the log is deleted by its feature
		case record.PartTask: // counted below: a scan would see only the records that are written
		case record.PartResult:
			for i := range j.Steps {
				if sp := &j.Plan.Steps[i]; !sp.Plain() || sp.Step.Kind == dag.StepJobs {
					prefixes = append(prefixes, record.BigEndian.AppendUint32(record.KeyData(j.ID, part), uint32(i)))
				}
			}
		default:
			prefixes = append(prefixes, record.KeyData(j.ID, part))
		}
	}
	for _, prefix := range prefixes {
		before := len(keys)
		t.Ascend(prefix, record.PrefixEnd(prefix), maxRunKeys+1, func(k, v []byte) {
			keys = append(keys, bytes.Clone(k))
			t.Spend(KeyCost + len(v)/ReadPerCost)
		})
		t.Spend(KeyCost)
		if len(keys)-before > maxRunKeys {
			return false
		}
	}
	var tasks []record.TaskRef
	for i := range j.Steps {
		if !j.Plan.Steps[i].Plain() {
			t.eachTask(j.ID, uint32(i), func(ref record.TaskRef, _ *Task) { tasks = append(tasks, ref) })
		}
	}
	if t.Spend(KeyCost * len(tasks)); len(tasks) > maxRunKeys {
		return false
	}
	for _, ref := range tasks {
		t.dropTask(ref)
	}
	for i := range j.Steps {
		if j.Plan.Steps[i].Plain() {
			t.dropResult(j, j.Ref(uint32(i)))
		}
	}
	for _, key := range keys {
		t.Del(key)
	}
	t.DropInput(j)
	return true
}
