package signals

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// Listener returns the graph and the pinned version of the job that would receive a signal now. The
// graph is nil if the job is not known.
func (v View) Listener(c *fsmpb.SendSignal) (g *dag.Graph, version string, err error) {
	defer record.Catch(&err)
	id, ok := record.JobIDOf(c.Job)
	if c.JobKey != "" {
		id, ok = v.JobOfKey(c.Namespace, c.JobKey)
	}
	if c.Unique != "" {
		if all := v.Holders(c.Namespace, c.Workflow, c.Unique); len(all) > 0 {
			id, ok = all[0], true
		}
	}
	if c.Subject != "" {
		h := subjectOf(c.Namespace, c.Name, c.Subject)
		low, high := uint64(0), unindexedBelow(v.Disk.Get)
		if b := v.Disk.Get(keySubject(h)); b != nil {
			low = decodeSubjectIndex(b).waits.first
			high = low + 1
		}
		v.Disk.Scan(keyWaits(h, low), keyWaits(h, high), func(_, ref []byte) bool {
			first, _ := record.ParseRef(bytes.Clone(ref))
			id, ok = first.Job, true
			return false
		})
	}
	if !ok {
		return nil, "", nil
	}
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return nil, "", nil
	}
	j := job.DecodeJob(id, b)
	return v.StoredGraph(j.Graph), j.Opts.GetVersion(), nil
}

// maxBufferedNames limits the result of BufferedNames.
const maxBufferedNames = 10

// BufferedNames returns the names of a job's buffered signals.
func (v View) BufferedNames(id record.JobID) (names []string) {
	if b := v.Disk.Get(keyInbox(id)); b != nil {
		for _, q := range decodeInbox(b).queues {
			names = append(names, q.name)
		}
	}
	return names[:min(len(names), maxBufferedNames)]
}

// Buffered returns the number of a job's buffered signals, and the job that inherited its
// unconsumed signals, if any.
func (v View) Buffered(id record.JobID) (n uint64, next record.JobID) {
	if b := v.Disk.Get(keyInbox(id)); b != nil {
		in := decodeInbox(b)
		return in.count(), in.next
	}
	low := record.KeyData(id, record.PartSignal)
	v.Disk.Scan(low, record.PrefixEnd(low), func(_, _ []byte) bool { n++; return true })
	return n, next
}

// Holders returns the jobs that hold a unique key of a workflow, in any mode. A signal that is
// addressed to the key goes to one of them.
func (v View) Holders(namespace, workflow, key string) (all []record.JobID) {
	for mode := fsmpb.Unique_UNIQUE; mode <= fsmpb.Unique_KEEP_LATEST; mode++ {
		h := unique.UniqueHash(namespace, workflow, &fsmpb.Unique{Mode: mode, Key: key})
		if b := v.Disk.Get(unique.KeyUnique(h)); b != nil {
			all = append(all, unique.DecodeUniqueKey(b).Holder)
		}
	}
	return all
}

// SignalLimits returns the use of the limits on the signals that are buffered for subjects, or nil
// if the state cannot be read.
func (v View) SignalLimits() []meta.LimitUse {
	var err error
	defer record.Catch(&err)
	a := decodeUsage(v.Disk.Get(keyUsage()))
	return []meta.LimitUse{
		{Name: "buffered signals", Used: a.n, Limit: subjectSignalsMax},
		{Name: "bytes of buffered signals", Used: a.bytes, Limit: subjectBytesMax},
	}
}

// InboxBytes returns the size of a job's buffered signals if the key and value are those of its
// inbox, and otherwise 0.
func (v View) InboxBytes(key, value []byte) (n uint64) {
	if bytes.Equal(key, keyInbox(record.JobID(key[1:]))) {
		for _, q := range decodeInbox(value).queues {
			v.Disk.Scan(q.prefix(), record.PrefixEnd(q.prefix()), func(k, b []byte) bool { n += uint64(len(k) + len(b)); return true })
		}
	}
	return n
}

// SubjectNamespace returns the namespace of a subject, or "" if that was not stored.
func (v View) SubjectNamespace(h record.KeyHash) string {
	if b := v.Disk.Get(keySubject(h)); b != nil {
		return decodeSubjectIndex(b).namespace
	}
	return ""
}
