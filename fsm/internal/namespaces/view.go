package namespaces

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// NamespaceView is a namespace as users see it.
type NamespaceView struct {
	Name      string
	Quota     Quota
	Used      dispatch.Usage // unfinished jobs, and the bytes of all jobs
	Replies   uint64         // the part of those bytes that replies take
	Ended     uint64         // jobs that have ended
	Running   uint64         // tasks that are running
	Waiting   uint64
	Workers   uint64
	Schedules uint64 // this and the next two are set only by View.Namespace
	Webhooks  uint64
	Batches   uint64
	Deleting  bool
	Removed   uint64 // jobs that the deletion has removed so far
	Bounded   bool   // the namespace has a quota
}

// Empty reports whether the namespace contains nothing, has no quota and is not being deleted.
func (v *NamespaceView) Empty() bool {
	return v.Used.Jobs+v.Replies+v.Ended+v.Workers+v.Schedules+v.Webhooks+v.Batches == 0 && !v.Bounded && !v.Deleting
}

// Namespaces lists the namespaces that have jobs, workers or quotas, sorted by name.
func (v View) Namespaces() (all []NamespaceView, err error) {
	defer record.Catch(&err)
	byName := map[string]*NamespaceView{}
	viewOf := func(name string) *NamespaceView {
		n := byName[name]
		if n == nil {
			n = &NamespaceView{Name: name}
			byName[name] = n
		}
		return n
	}
	v.Disk.Scan([]byte{record.TagNamespace}, []byte{record.TagNamespace + 1}, func(k, b []byte) bool {
		r := decodeNamespace(parseNamespace(k), bytes.Clone(b))
		n := viewOf(r.name)
		n.Quota = r.Quota
		n.Bounded = r.Quota != Quota{}
		n.Deleting = r.stage != 0
		n.Removed = r.removed
		return true
	})
	for _, q := range view.Of(v.View).QueuesByID() {
		n := viewOf(q.Namespace)
		n.Used.Jobs += q.Live.Jobs
		n.Used.Bytes += q.Stored()
		n.Replies += q.ReplyBytes
		n.Running += q.Started
		n.Waiting += q.Pending
		for _, ended := range q.Ended {
			n.Ended += ended.Jobs
		}
	}
	sessions, err := view.Of(v.View).Sessions()
	for i := range sessions {
		viewOf(sessions[i].Namespace).Workers++
	}
	for _, n := range byName {
		if !n.Empty() {
			all = append(all, *n)
		}
	}
	slices.SortFunc(all, func(a, b NamespaceView) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// Namespace returns one namespace with all of its counts. For an unknown name they are all zero.
func (v View) Namespace(name string) (n NamespaceView, err error) {
	defer record.Catch(&err)
	all, err := v.Namespaces()
	if err != nil {
		return n, err
	}
	n.Name = name
	if i := slices.IndexFunc(all, func(one NamespaceView) bool { return one.Name == name }); i >= 0 {
		n = all[i]
	}
	for tag, count := range map[byte]*uint64{record.TagSchedule: &n.Schedules, record.TagSource: &n.Webhooks, record.TagEndpoint: &n.Webhooks} {
		low := append(append([]byte{tag}, name...), 0)
		v.Disk.Scan(low, record.PrefixEnd(low), func([]byte, []byte) bool {
			*count++
			return true
		})
	}
	v.Disk.Scan([]byte{record.TagBatch}, []byte{record.TagBatch + 1}, func(_, b []byte) bool {
		d := record.NewDecoder("batch", b)
		if d.Str() == name {
			n.Batches++
		}
		return true
	})
	return n, nil
}
