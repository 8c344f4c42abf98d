package kernel

import (
	"bytes"
	"crypto/sha256"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// DerivedID is the id of a job that the machine makes by itself: the time in front, as in every ULID, so
// that it is listed among its contemporaries, and behind it a hash of its cause, so that it is the same
// on every replica and never made twice.
func DerivedID(wallMS int64, cause ...string) (id record.JobID) {
	h := record.KeyHashOf(cause...)
	copy(id[:], record.BigEndian.AppendUint64(nil, uint64(wallMS))[2:])
	copy(id[6:], h[:10])
	return id
}

// Derive submits a child or compensation job of another job. The new job has the options o, and
// inherits version, partition, priority, headers and, unless it is detached, retention.
func (t *Tx) Derive(of *Job, id record.JobID, graph, input []byte, o *fsmpb.JobOptions) error {
	value := &fsmpb.Value{Inline: input}
	if len(input) > InlineMax {
		var r *Refusal
		if value, r = t.upload(id, input); r != nil {
			return r
		}
	}
	o.Version = of.Opts.GetVersion()
	o.Partition, o.Priority, o.Headers = of.Opts.GetPartition(), of.Opts.GetPriority(), of.Opts.GetHeaders()
	if t.Since(VersionAnnounce) {
		o.NoDefaults = of.Opts.GetNoDefaults()
	}
	options, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
	record.Must(err)
	c := &fsmpb.SubmitJob{Job: id[:], Namespace: of.Namespace, Graph: graph, Input: value, Options: options}
	if detached := len(o.Parent) > 0 && of.Plan.Steps[o.ParentStep].Opts.Detached; !detached && t.Since(VersionFamily) {
		c.RetainMs = of.RetainMS
	}
	if a := SubmitJob(t, c, OfCluster); a.Refusal != nil {
		return a.Refusal
	}
	return nil
}

// upload stores a document that the machine itself has made, for a job.
func (t *Tx) upload(id record.JobID, doc []byte) (*fsmpb.Value, *Refusal) {
	sums := sha256.New()
	for i := 0; i*ChunkBytes < len(doc); i++ {
		chunk := bytes.Clone(doc[i*ChunkBytes : min(len(doc), (i+1)*ChunkBytes)])
		if a := PutChunk(t, &fsmpb.PutChunk{Blob: id[:], Index: uint32(i), Data: chunk}); a.Refusal != nil {
			return nil, a.Refusal
		}
		sum := sha256.Sum256(chunk)
		sums.Write(sum[:])
		t.Spend(len(chunk) / WritePerCost)
	}
	return &fsmpb.Value{Blob: &fsmpb.Blob{Id: id[:], Size: uint64(len(doc)), Sha256: sums.Sum(nil)}}, nil
}
