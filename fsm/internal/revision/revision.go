// Package revision lets a command create settings only if there are none, or change them only if
// they are still those that its caller has read.
//
// A revision is a digest of the settings. A counter or an update time would not do: every worker
// sets its schedules again when it starts, which would invalidate all open forms. A digest also
// needs no stored field. It leaves out pauses and counters, and reveals no secret.
//
// Log entries hold revisions, so the digest of given settings must never change. A setting that is
// added later may enter it only when it differs from its default.
package revision

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Of returns the revision of encoded settings. Start from a nil Encoder, which lacks the version
// of the record format.
func Of(settings record.Encoder) string {
	sum := sha256.Sum256(settings)
	return hex.EncodeToString(sum[:16])
}

// Condition is the part of a command that says which settings it may replace.
type Condition interface {
	GetCreateOnly() bool
	GetExpectedRevision() string
}

// IsSet reports whether a command has a condition.
func IsSet(c Condition) bool { return c.GetCreateOnly() || c.GetExpectedRevision() != "" }

// Check rejects a command whose condition the current revision does not meet. That is "" if there
// are no settings. isRepeat says that the command would change nothing. It then succeeds, because
// the first copy of a command that is sent twice has made the condition false.
func Check(c Condition, what, current string, isRepeat bool) *refusal.Refusal {
	switch expected := c.GetExpectedRevision(); {
	case isRepeat:
		return nil
	case c.GetCreateOnly() && current != "":
		return refusal.New(refusal.CodeConflict, "%s of this name already exists", what)
	case expected != "" && expected != current:
		return refusal.New(refusal.CodeConflict,
			"%s has been changed or deleted since it was read: read it again, and repeat the change", what)
	}
	return nil
}
