package schedules

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/record"
)

func keySchedule(namespace, name string) []byte {
	k := append(record.NewKey(record.TagSchedule), namespace...)
	return append(append(k, 0), name...)
}

func parseSchedule(k []byte) (namespace, name string) {
	ns, n, _ := bytes.Cut(k[1:], []byte{0})
	return string(ns), string(n)
}

func keyZone(name string) []byte { return append(record.NewKey(record.TagZone), name...) }

func keyProgress(id ScheduleID) []byte { return append(record.NewKey(record.TagAgenda), id[:]...) }

func keyRunning(id ScheduleID, job record.JobID) []byte {
	return append(append(record.NewKey(record.TagRunning), id[:]...), job[:]...)
}

func parseRunning(k []byte) (ScheduleID, record.JobID) {
	return ScheduleID(k[1:17]), record.JobID(k[17:33])
}
