package kernel

import "errors"

// GraphError returns an error of dag.Decode or Builder.Build in the words of the cluster's version,
// because it may be stored as the error of a job.
func (t *Tx) GraphError(err error) error {
	if old, ok := err.(interface{ Version4() string }); ok && !t.Since(VersionGraphSize) {
		return errors.New(old.Version4())
	}
	return err
}
