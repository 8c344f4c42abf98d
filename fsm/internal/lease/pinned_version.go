package lease

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// MayBind refuses to bind a job to a version.
func MayBind(t *txn.Tx, namespace, version string) *refusal.Refusal {
	switch {
	case version == "" || t.M.Names.BoundIDs[[2]string{namespace, version}] > 0:
		return nil
	case !refusal.ValidName(version):
		return refusal.New(refusal.CodeInvalid, "the version of tasks has 1 to 255 bytes without control characters")
	case len(t.M.Names.BoundIDs) >= dispatch.BoundsMax:
		return refusal.New(refusal.CodeTooLarge, t.StoredText(
			"unfinished jobs are pinned to %d worker versions, the maximum: move the oldest to a newer version with `fanfold workflow roll`",
			"unfinished jobs are bound to %d versions of their tasks, and at most to that many: let those of the oldest go on with a newer one (`fanfold workflow roll`)"), dispatch.BoundsMax)
	}
	return nil
}

// Bind counts a job that begins, or goes on, under the version that it is bound to.
func Bind(t *txn.Tx, j *job.Job) {
	version := j.Opts.GetVersion()
	if version == "" || !t.Since(meta.VersionSteer) {
		return
	}
	n := &t.M.Names
	if j.Bound = txn.BoundID(n, j); j.Bound == 0 {
		b := &dispatch.PinnedVersion{ID: uint32(len(n.Bounds)), Namespace: j.Namespace, Name: version}
		if free := slices.Index(n.Bounds[1:], nil); free >= 0 {
			b.ID = uint32(free) + 1
		}
		n.AddBound(b)
		j.Bound = b.ID
		t.M.Epoch++
		t.M.Did.Visits += len(t.M.Sessions)
		for _, s := range t.M.Sessions { // Order-independent: updates each session alone.
			if s.Namespace == b.Namespace && s.Version == b.Name {
				s.Bound = b.ID
			}
		}
	}
	b := n.Bounds[j.Bound]
	b.Jobs++
	n.TouchBound(b)
}

// Unbind counts one that has ended, or is bound to another version. Precondition: it is in no lane.
func Unbind(t *txn.Tx, j *job.Job) {
	if j.Bound == 0 {
		return
	}
	n := &t.M.Names
	b := n.Bounds[j.Bound]
	j.Bound = 0
	n.TouchBound(b)
	if b.Jobs--; b.Jobs > 0 {
		return
	}
	n.Bounds[b.ID] = nil
	delete(n.BoundIDs, [2]string{b.Namespace, b.Name})
	t.M.Did.Visits += len(t.M.Sessions)
	for _, s := range t.M.Sessions { // Order-independent: updates each session alone.
		if s.Bound == b.ID {
			s.Bound = 0
		}
	}
}
