package unique

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// optionHeaders is the number of the field JobOptions.headers.
const optionHeaders protowire.Number = 60

// Duplicate reports whether Admit will answer a submission without creating a job. It changes
// nothing.
func (t Tx) Duplicate(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) bool {
	u := o.Unique
	if u.Mode == fsmpb.Unique_KEEP_LATEST || u.Mode != fsmpb.Unique_DEBOUNCE && u.OnConflict == fsmpb.Unique_REPLACE {
		return false
	}
	g, err := t.Graph(t.M.GraphHash(c.Graph), c.Graph)
	record.Must(err) // it was decoded before
	_, k := t.uniqueTaken(c.Namespace, g.Name, u)
	return k != nil && (u.Mode != fsmpb.Unique_DEBOUNCE || t.sameSubmission(t.Job(k.Holder), c))
}

// sameSubmission reports whether a submission differs from a job in nothing but its input and its
// headers. Tracing gives every submission other headers.
func (t Tx) sameSubmission(j *kernel.Job, c *fsmpb.SubmitJob) bool {
	if j.Graph != t.M.GraphHash(c.Graph) || j.RetainMS != c.RetainMs {
		return false
	}
	return bytes.Equal(j.Raw, c.Options) ||
		t.Since(kernel.VersionQueueRules) && bytes.Equal(withoutHeaders(j.Raw), withoutHeaders(c.Options))
}

// withoutHeaders removes the headers from encoded options that are known to be valid.
func withoutHeaders(options []byte) (rest []byte) {
	for len(options) > 0 {
		field, _, size := protowire.ConsumeField(options)
		record.Must(protowire.ParseError(size))
		if field != optionHeaders {
			rest = append(rest, options[:size]...)
		}
		options = options[size:]
	}
	return rest
}
