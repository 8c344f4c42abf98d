package unique

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Fields of JobOptions that are ignored when submissions are compared.
const (
	optionOtherBatches protowire.Number = 22
	optionHeaders      protowire.Number = 60
)

// Origin returns the origin under which quotas should treat a submission with a unique key. It
// changes nothing.
//
// A duplicate creates no job, so it is exempt from quotas (OfCluster). A submission that replaces
// an unfinished job does not increase the number of jobs. It gets the headroom of a webhook message
// (OfMessage), which still limits the bytes that replaced jobs leave behind.
func (t Tx) Origin(c *fsmpb.SubmitJob, u *fsmpb.Unique, from kernel.Origin) kernel.Origin {
	g, err := t.Graph(t.M.GraphHash(c.Graph), c.Graph)
	record.Must(err) // it was decoded before
	_, k := t.findKey(c.Namespace, g.Name, u)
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

// sameSubmission reports whether a submission differs from a job only in its input and headers.
// Headers are ignored because tracing gives every submission different ones.
func (t Tx) sameSubmission(j *kernel.Job, c *fsmpb.SubmitJob) bool {
	if j.Graph != t.M.GraphHash(c.Graph) || j.RetainMS != c.RetainMs {
		return false
	}
	return bytes.Equal(j.Raw, c.Options) ||
		t.Since(kernel.VersionQueueRules) && bytes.Equal(withoutHeaders(j.Raw), withoutHeaders(c.Options))
}

// withoutHeaders removes the fields headers and other_batches from encoded options, which must be
// valid.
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
