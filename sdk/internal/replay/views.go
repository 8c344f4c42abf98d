package replay

import (
	"slices"
	"sync"
)

// The cluster's limits. A value beyond them is not deferred, so that a replay gets the same error.
const (
	maxViews     = 16
	maxViewBytes = 64 << 10
)

// deferredViews keeps a replay from showing readers old values again. It collects the last value of
// each view until the function does something new: runs a step, writes, or ends.
type deferredViews struct {
	mu     sync.Mutex // the function may publish from any goroutine
	active bool
	all    []deferredView
}

type deferredView struct {
	name string
	doc  []byte
	// beforeStep means that a recorded step followed, which may have published a later value.
	beforeStep bool
}

// setReplaying begins a turn.
func (x *Execution) setReplaying(on bool) {
	x.host().SetReplaying(on)
	x.views.mu.Lock()
	defer x.views.mu.Unlock()
	x.views.active = on
}

// DeferView takes over the publication of a value, if the function is replaying.
func (x *Execution) DeferView(name string, doc []byte) (deferred bool) {
	if x.dry != nil {
		return true
	}
	v := &x.views
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.active || len(doc) > maxViewBytes {
		return false
	}
	v.all = slices.DeleteFunc(v.all, func(old deferredView) bool { return old.name == name })
	if len(v.all) == maxViews {
		return false
	}
	v.all = append(v.all, deferredView{name: name, doc: doc})
	return true
}

func (v *deferredViews) noteRecordedStep() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range v.all {
		v.all[i].beforeStep = true
	}
}

// PublishViews ends the deferral.
func (x *Execution) PublishViews() {
	v := &x.views
	v.mu.Lock()
	all := v.all
	v.active, v.all = false, nil
	v.mu.Unlock()
	for _, view := range all {
		x.host().Publish(view.name, view.doc, view.beforeStep)
	}
}
