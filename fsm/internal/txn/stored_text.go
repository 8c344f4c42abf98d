package txn

import (
	"errors"

	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// GraphError returns an error of dag.Decode or dag.Builder.Build in the wording of the cluster's
// version, because it may be stored as the error of a job.
func (t *Tx) GraphError(err error) error {
	if old, ok := err.(interface{ Version4() string }); ok && !t.Since(meta.VersionGraphSize) {
		return errors.New(old.Version4())
	}
	return err
}

// StoredText chooses the wording of a message that can reach the replicated state: as a job's
// error, or as the reason why a schedule, a batch callback or a redrive was rejected. Replicas of
// two releases must store the same bytes, so old entries keep the text that they had.
func (t *Tx) StoredText(current, version4 string) string {
	if t.Since(meta.VersionWording) {
		return current
	}
	return version4
}
