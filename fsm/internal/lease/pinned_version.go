package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// MayPin refuses to bind a job to a version.
func MayPin(t *txn.Tx, namespace, version string) *refusal.Refusal {
	switch {
	case version == "" || t.M.Names.PinID(namespace, version) > 0:
		return nil
	case !refusal.ValidName(version):
		return refusal.New(refusal.CodeInvalid, "the version of tasks has 1 to 255 bytes without control characters")
	case t.M.Names.PinCount() >= dispatch.MaxPinnedVersions:
		return refusal.New(refusal.CodeTooLarge, t.StoredText(
			"unfinished jobs are pinned to %d worker versions, the maximum: move the oldest to a newer version with `fanfold workflow roll`",
			"unfinished jobs are bound to %d versions of their tasks, and at most to that many: let those of the oldest go on with a newer one "+
				"(`fanfold workflow roll`)"), dispatch.MaxPinnedVersions)
	}
	return nil
}

// Pin counts a job that begins, or goes on, under the version that it is bound to.
func Pin(t *txn.Tx, j *job.Job) {
	version := j.Opts.GetVersion()
	if version == "" || !t.Since(meta.VersionSteer) {
		return
	}
	j.PinID = txn.PinIDOf(&t.M.Names, j)
	if j.PinID == 0 {
		j.PinID = t.M.AddPin(j.Namespace, version)
	}
	t.M.Pin(j.PinID)
}

// Unpin counts one that has ended, or is bound to another version. Precondition: it is in no lane.
func Unpin(t *txn.Tx, j *job.Job) {
	if j.PinID != 0 {
		t.M.Unpin(j.PinID)
		j.PinID = 0
	}
}
