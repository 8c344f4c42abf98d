package kernel

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A worker may say which version of its tasks it runs, and a job may be bound to one: then no other worker gets its tasks. They wait in
// lanes of their own, whose number is that of the kind with that of the version above it.
//
// The naive way, a kind for each task of each version, fills the table of names, which only grows, with every release that people make. So a
// version has a number only while unfinished jobs are bound to it.

const (
	kindBits = 17 // of a lane's number: more than NamesMax
	kindMask = 1<<kindBits - 1

	// BoundsMax is how many versions jobs may be bound to at a time.
	BoundsMax = 10_000
)

// Bound is a version of tasks that unfinished jobs are bound to.
type Bound struct {
	ID        uint32
	Namespace string
	Name      string
	Jobs      uint64
	dirty     bool
}

func (b *Bound) encode() []byte {
	e := record.NewEncoder(16 + len(b.Namespace) + len(b.Name))
	e.Str(b.Namespace)
	e.Str(b.Name)
	e.Uint(b.Jobs)
	return e
}

func DecodeBound(id uint32, v []byte) *Bound {
	d := record.NewDecoder("version of tasks", v)
	b := &Bound{ID: id, Namespace: d.Str(), Name: d.Str(), Jobs: d.Uint()}
	d.End()
	return b
}

func keyBound(id uint32) []byte {
	return record.BigEndian.AppendUint32(record.NewKey(record.TagBound), id)
}

// kindAt is the kind of the tasks of a lane.
func (n *names) kindAt(lane uint32) *Kind { return n.Kinds[lane&kindMask] }

// laneKind is the number under which tasks of a kind wait that are the job's.
func (j *Job) laneKind(kind uint32) uint32 { return kind | j.bound<<kindBits }

// offers reports whether a session may get tasks of a lane.
func (s *Session) offers(lane uint32) bool {
	v := lane >> kindBits
	return (v == 0 || v == s.bound) && s.kindID[lane&kindMask]
}

// boundID is the number of the version that an unfinished job is bound to.
func (n *names) boundID(j *Job) uint32 {
	if v := j.Opts.GetVersion(); v != "" && !j.State.Ended() {
		return n.boundIDs[[2]string{j.Namespace, v}]
	}
	return 0
}

// LaneKind is what the job's own laneKind is, as the view shows it.
func (v *View) LaneKind(j *Job, kind uint32) uint32 {
	if j.Opts.GetVersion() == "" {
		return kind
	}
	v.Disk.Scan([]byte{record.TagBound}, []byte{record.TagBound + 1}, func(k, b []byte) bool {
		id := record.BigEndian.Uint32(k[1:])
		if o := DecodeBound(id, b); o.Namespace == j.Namespace && o.Name == j.Opts.GetVersion() {
			kind |= id << kindBits
			return false
		}
		return true
	})
	return kind
}

func (m *Machine) loadBounds() {
	m.Disk.Scan([]byte{record.TagBound}, []byte{record.TagBound + 1}, func(k, v []byte) bool {
		m.Names.addBound(DecodeBound(record.BigEndian.Uint32(k[1:]), v))
		return true
	})
}

func (n *names) addBound(b *Bound) {
	if grow := int(b.ID) + 1 - len(n.bounds); grow > 0 {
		n.bounds = append(n.bounds, make([]*Bound, grow)...)
	}
	n.bounds[b.ID] = b
	n.boundIDs[[2]string{b.Namespace, b.Name}] = b.ID
}

// mayBind refuses to bind a job to a version.
func (t *Tx) mayBind(namespace, version string) *Refusal {
	switch {
	case version == "" || t.M.Names.boundIDs[[2]string{namespace, version}] > 0:
		return nil
	case !ValidName(version):
		return Refuse(CodeInvalid, "the version of tasks has 1 to 255 bytes without control characters")
	case len(t.M.Names.boundIDs) >= BoundsMax:
		return Refuse(CodeTooLarge, t.StoredText(
			"unfinished jobs are pinned to %d worker versions, the maximum: move the oldest to a newer version with `fanfold workflow roll`",
			"unfinished jobs are bound to %d versions of their tasks, and at most to that many: let those of the oldest go on with a newer one (`fanfold workflow roll`)"), BoundsMax)
	}
	return nil
}

// bind counts a job that begins, or goes on, under the version that it is bound to.
func (t *Tx) bind(j *Job) {
	version := j.Opts.GetVersion()
	if version == "" || !t.Since(VersionSteer) {
		return
	}
	n := &t.M.Names
	if j.bound = n.boundID(j); j.bound == 0 {
		b := &Bound{ID: uint32(len(n.bounds)), Namespace: j.Namespace, Name: version}
		if free := slices.Index(n.bounds[1:], nil); free >= 0 {
			b.ID = uint32(free) + 1
		}
		n.addBound(b)
		j.bound = b.ID
		t.M.epoch++
		t.M.Did.Visits += len(t.M.sessions)
		for _, s := range t.M.sessions { // Order-independent: updates each session alone.
			if s.Namespace == b.Namespace && s.Version == b.Name {
				s.bound = b.ID
			}
		}
	}
	b := n.bounds[j.bound]
	b.Jobs++
	n.touchBound(b)
}

// unbind counts one that has ended, or is bound to another version. Precondition: it is in no lane.
func (t *Tx) unbind(j *Job) {
	if j.bound == 0 {
		return
	}
	n := &t.M.Names
	b := n.bounds[j.bound]
	j.bound = 0
	n.touchBound(b)
	if b.Jobs--; b.Jobs > 0 {
		return
	}
	n.bounds[b.ID] = nil
	delete(n.boundIDs, [2]string{b.Namespace, b.Name})
	t.M.Did.Visits += len(t.M.sessions)
	for _, s := range t.M.sessions { // Order-independent: updates each session alone.
		if s.bound == b.ID {
			s.bound = 0
		}
	}
}

func (n *names) touchBound(b *Bound) {
	if !b.dirty {
		b.dirty = true
		n.dirtyBound = append(n.dirtyBound, b)
	}
}

// flushBounds writes the changed ones. A number may have gone and been given again meanwhile.
func (n *names) flushBounds(t *Tx) {
	for _, b := range n.dirtyBound {
		b.dirty = false
		if now := n.bounds[b.ID]; now != nil {
			t.Set(keyBound(b.ID), now.encode())
		} else {
			t.Del(keyBound(b.ID))
		}
	}
	n.dirtyBound = n.dirtyBound[:0]
}

// BindJob pins a job, its children and its compensation to a version of their tasks, or to none.
// Running tasks finish where they are; all others go to workers of that version. Proposed for
// Client.Bind and Client.Roll.
//
// Refusals: NOT_FOUND, CONFLICT (it has succeeded and awaits no compensation), INVALID, TOO_LARGE (versions).
// Again: answers the job's state and changes nothing.
func BindJob(t *Tx, c *fsmpb.BindJob) Answer {
	j := t.Lookup(c.Job)
	switch {
	case !t.Since(VersionSteer):
		return No(CodeInvalid, "pinning jobs to a worker version needs cluster version %d: run `fanfold cluster upgrade finish`", VersionSteer)
	case j == nil:
		return UnknownJob(c.Job)
	case j.State.Ended() && !(t.Since(VersionFamily) && MayRunAgain(t, j)):
		return No(CodeConflict, "job %s has ended as %s, so it cannot be pinned to a version", j.ID, j.State)
	}
	if r := t.mayBind(j.Namespace, c.Version); r != nil {
		return Answer{Refusal: r}
	}
	t.rebind(j, c.Version)
	if t.Since(VersionFamily) {
		t.bindFamily(j, j.Ref(0))
	}
	return Answer{Job: j.ID, State: j.State}
}

// rebind changes the version of one job. Precondition: mayBind allows it.
func (t *Tx) rebind(j *Job, version string) {
	if j.Opts.GetVersion() == version {
		return
	}
	t.Saw(j)
	if j.State.Ended() {
		j.setOption(optionVersion, version)
		return
	}
	waits := j.State != record.JobPaused // else it is in no lane
	deadlines := t.queueDeadlines(j)
	if waits {
		t.offLanes(j)
	}
	t.unbind(j)
	j.setOption(optionVersion, version)
	t.bind(j)
	if waits {
		t.ontoLanes(j)
	}
	t.restoreQueueDeadlines(j, deadlines)
}

// Fields of JobOptions that change while a job lives.
const (
	optionVersion    protowire.Number = 100
	optionAttributes protowire.Number = 101
	optionUnique     protowire.Number = 20
	optionBatches    protowire.Number = 22
)

// SetUnique replaces a job's unique key with an encoded one.
func (j *Job) SetUnique(encoded []byte) { j.setOption(optionUnique, string(encoded)) }

// SetOtherBatches replaces the IDs of the further batches that wait for a job.
func (j *Job) SetOtherBatches(ids []string) { j.setOption(optionBatches, ids...) }

// setOption replaces a field of a job's options, which is text or a message. All others stay byte for byte, so that every replica stores the
// same.
func (j *Job) setOption(field protowire.Number, values ...string) {
	raw := make([]byte, 0, len(j.Raw)+16)
	for rest := j.Raw; len(rest) > 0; {
		n, _, size := protowire.ConsumeField(rest)
		record.Must(protowire.ParseError(size))
		if n != field {
			raw = append(raw, rest[:size]...)
		}
		rest = rest[size:]
	}
	for _, v := range values {
		if v != "" {
			raw = protowire.AppendString(protowire.AppendTag(raw, field, protowire.BytesType), v)
		}
	}
	var err error
	j.Raw = raw
	j.Opts, err = ParseOptions(raw)
	record.Must(err)
	j.Dirty = true
}

// bounds compares the versions that jobs are bound to with those that are stored.
func (c *Checker) bounds() {
	delete(c.bound, 0)
	c.M.Disk.Scan([]byte{record.TagBound}, []byte{record.TagBound + 1}, func(k, v []byte) bool {
		b := DecodeBound(record.BigEndian.Uint32(k[1:]), v)
		if b.Jobs != c.bound[b.ID] || int(b.ID) >= len(c.M.Names.bounds) || c.M.Names.bounds[b.ID] == nil || c.M.Names.bounds[b.ID].Jobs != b.Jobs {
			c.Bad("%d jobs are bound to version %s, and it says %d", c.bound[b.ID], b.Name, b.Jobs)
		}
		delete(c.bound, b.ID)
		return true
	})
	for id := range c.bound {
		c.Bad("jobs are bound to version %d, which is not there", id)
	}
}
