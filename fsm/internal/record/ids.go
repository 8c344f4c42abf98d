package record

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// JobID identifies a job. It is a ULID chosen by the submitter, so a repeated submission with the
// same ID is recognized and changes nothing. Its text form is the ULID's 26 characters.
type JobID [16]byte

// ParseJobID parses the text form of a job ID.
func ParseJobID(s string) (JobID, error) {
	u, err := ulid.ParseStrict(s)
	if err != nil {
		return JobID{}, portable.Errorf("fsm: %q is no job id: it has 26 letters and digits, as `fanfold job list` prints them", s)
	}
	return JobID(u), nil
}

// String returns the text form.
func (j JobID) String() string { return ulid.ULID(j).String() }

// IsZero reports whether j is the zero ID, which stands for no job.
func (j JobID) IsZero() bool { return j == JobID{} }

// Fence is the fencing token of one attempt: the log index of the entry that granted the lease, and
// the grant's position in that entry. The fences of a task only increase, so a system that stores
// the largest one it has seen can reject all earlier holders (Kleppmann's fencing token).
type Fence struct {
	Index uint64
	Pos   uint32
}

// Compare orders fences from oldest to newest.
func (f Fence) Compare(g Fence) int {
	return cmp.Or(cmp.Compare(f.Index, g.Index), cmp.Compare(f.Pos, g.Pos))
}

// IsZero reports whether f is the zero Fence, which stands for no lease.
func (f Fence) IsZero() bool { return f == Fence{} }

// String formats f as index.pos.
func (f Fence) String() string {
	return strconv.FormatUint(f.Index, 10) + "." + strconv.FormatUint(uint64(f.Pos), 10)
}

// FenceOf converts a protobuf fence. It returns the zero Fence for nil.
func FenceOf(p *fsmpb.Fence) Fence { return Fence{Index: p.GetIndex(), Pos: p.GetPos()} }

// TaskRef identifies a task. Shard is 0 for a plain step, the item's index for a map step, and the
// tree node (dag.Node.Shard) for a fold step.
type TaskRef struct {
	Job   JobID
	Step  uint32
	Shard uint64
}

// String formats r as job/step/shard.
func (r TaskRef) String() string { return fmt.Sprintf("%s/%d/%d", r.Job, r.Step, r.Shard) }

// TaskRefOf converts a protobuf reference, and reports whether its job ID is valid.
func TaskRefOf(p *fsmpb.TaskRef) (TaskRef, bool) {
	job, ok := JobIDOf(p.GetJob())
	return TaskRef{Job: job, Step: p.GetStep(), Shard: p.GetShard()}, ok
}

// Compare orders references by job, step and shard, which is also the order of their keys.
func (r TaskRef) Compare(s TaskRef) int {
	for i := 0; i < len(r.Job); i += 8 {
		if c := cmp.Compare(binary.BigEndian.Uint64(r.Job[i:]), binary.BigEndian.Uint64(s.Job[i:])); c != 0 {
			return c
		}
	}
	return cmp.Or(cmp.Compare(r.Step, s.Step), cmp.Compare(r.Shard, s.Shard))
}

// JobIDOf converts b to a job ID, and reports whether it is valid: 16 bytes, not all zero.
func JobIDOf(b []byte) (JobID, bool) {
	var j JobID
	if len(b) != len(j) {
		return j, false
	}
	copy(j[:], b)
	return j, !j.IsZero()
}

// KeyHashOf hashes a list of strings. Each is prefixed with its length, so ("a", "bc") and ("ab",
// "c") differ.
func KeyHashOf(parts ...string) (h KeyHash) {
	e := NewEncoder(64)
	for _, p := range parts {
		e.Str(p)
	}
	sum := sha256.Sum256(e)
	copy(h[:], sum[:])
	return h
}

// DeliveryRef identifies a webhook delivery by its endpoint's ID and its own sequence number.
type DeliveryRef struct{ Endpoint, Seq uint64 }

// Proto returns the protobuf form.
func (r DeliveryRef) Proto() *fsmpb.DeliveryRef {
	return &fsmpb.DeliveryRef{Endpoint: r.Endpoint, Seq: r.Seq}
}

// Proto returns the protobuf form.
func (f Fence) Proto() *fsmpb.Fence { return &fsmpb.Fence{Index: f.Index, Pos: f.Pos} }

// Proto returns the protobuf form.
func (r TaskRef) Proto() *fsmpb.TaskRef {
	return &fsmpb.TaskRef{Job: r.Job[:], Step: r.Step, Shard: r.Shard}
}

// KeyHash is a fixed-size hash of a user-supplied key. It fits into storage keys and timers.
type KeyHash [16]byte
