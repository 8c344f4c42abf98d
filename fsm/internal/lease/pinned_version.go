package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// MayPin checks that a job can be pinned to a worker version: the name must be valid, and a new
// version must not exceed dispatch.MaxPinnedVersions.
func MayPin(t *txn.Tx, namespace, version string) *refusal.Refusal {
	switch {
	case version == "" || t.Env.Names.PinID(namespace, version) > 0:
		return nil
	case !refusal.ValidName(version):
		return refusal.New(refusal.CodeInvalid, "the version of tasks has 1 to 255 bytes without control characters")
	case t.Env.Names.PinCount() >= dispatch.MaxPinnedVersions:
		return refusal.New(refusal.CodeTooLarge, t.StoredText(
			"unfinished jobs are pinned to %d worker versions, the maximum: move the oldest to a newer version with `fanfold workflow roll`",
			"unfinished jobs are bound to %d versions of their tasks, and at most to that many: let those of the oldest go on with a newer one "+
				"(`fanfold workflow roll`)"), dispatch.MaxPinnedVersions)
	}
	return nil
}

// Pin counts an unfinished job under the worker version in its options, if any, and sets j.PinID,
// which selects the lanes of its tasks.
func Pin(t *txn.Tx, j *job.Job) {
	version := j.Opts.GetVersion()
	if version == "" || !t.Since(meta.VersionManageJobs) {
		return
	}
	j.PinID = txn.PinIDOf(&t.Env.Names, j)
	if j.PinID == 0 {
		j.PinID = t.Env.AddPin(j.Namespace, version)
	}
	t.Env.Pin(j.PinID)
}

// Unpin undoes Pin when a job ends or changes its version. Precondition: none of the job's tasks is
// in a lane.
func Unpin(t *txn.Tx, j *job.Job) {
	if j.PinID != 0 {
		t.Env.Unpin(j.PinID)
		j.PinID = 0
	}
}
