package fsmtest

import "github.com/fanfold/fanfold/fsm/record"

// Own returns the number of stored keys that belong to the named job: its record and its data.
func (h *Harness) Own(name string) (n int) {
	id := JobID(name)
	for _, k := range [][]byte{record.KeyJob(id), record.KeyData(id, 0)[:17]} {
		h.M.Disk.Scan(k, record.PrefixEnd(k), func(_, _ []byte) bool { n++; return true })
	}
	return n
}
