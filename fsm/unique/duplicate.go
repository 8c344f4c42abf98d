package unique

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Fields of JobOptions that do not tell submissions apart.
const (
	optionOtherBatches protowire.Number = 22
	optionHeaders      protowire.Number = 60
)

// Origin returns how quotas treat a submission with a unique key. It changes nothing.
//
// A duplicate creates no job, so they do not apply. A submission that replaces an unfinished job
// leaves their number as it is; it is admitted like a message, with a limit on the bytes that
// replaced jobs leave behind.
func (t Tx) Origin(c *fsmpb.SubmitJob, u *fsmpb.Unique, from kernel.Origin) kernel.Origin {
	g, err := t.Graph(t.M.GraphHash(c.Graph), c.Graph)
	record.Must(err) // it was decoded before
	_, k := t.uniqueTaken(c.Namespace, g.Name, u)
	switch {
	case k == nil || from == kernel.OfCluster:
		return from
	case u.Mode == fsmpb.Unique_DEBOUNCE && !t.sameSubmission(t.Job(k.Holder), c):
		return kernel.OfMessage
	case u.Mode == fsmpb.Unique_DEBOUNCE || u.Mode != fsmpb.Unique_KEEP_LATEST && u.OnConflict != fsmpb.Unique_REPLACE:
		return kernel.OfCluster
	case !k.Next.IsZero():
		return kernel.OfMessage
	}
	if holder := t.Job(k.Holder); k.draining || k.started || holder == nil || holder.State.Ended() {
		return from
	}
	return kernel.OfMessage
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

// withoutHeaders removes the headers and further batches from encoded options that are known to be valid.
func withoutHeaders(options []byte) (rest []byte) {
	for len(options) > 0 {
		field, _, size := protowire.ConsumeField(options)
		record.Must(protowire.ParseError(size))
		if field != optionHeaders && field != optionOtherBatches {
			rest = append(rest, options[:size]...)
		}
		options = options[size:]
	}
	return rest
}
