package record

import "encoding/binary"

// The keyspace, in physical order. Numbers are big-endian, so that key order is meaning. A tag is on
// disk: append only. Nothing else in the project spells a key.
//
//	01 "state"                             machine record: applied index and term, time, counters
//	02 "conf"                              Raft configuration and its index
//	10 <job>                               job: header and its first 32 steps; of one plain step, small values too
//	11 <job> a <sum>                       link by which a person can answer the job, by the sum of its secret
//	11 <job> b <block u32>                 further steps of the job, 32 to a block
//	11 <job> f <step u32>                  step that is a job for each item: how far it is
//	11 <job> g <seq u64>                   signal that was buffered for the job before version 5
//	11 <job> h <step u32> <shard u64> <n u32>   attempt of a task that did not succeed
//	11 <job> i                             input of the job, if that does not carry it
//	11 <job> k <step u32> [<item u64>]     job that is a step of the job, or an item of one
//	11 <job> o <step u32>                  input of a task that has another one than its graph says
//	11 <job> o <step u32> t                settings of a map that starts clean
//	11 <job> o ffffffff <hash>             value of a branch decision, frozen when the input changed
//	11 <job> p                             how the job is paused, or before which steps it will be
//	11 <job> l c <n u64>                   chunk of the job's log: lines of one task
//	11 <job> l h                           head of the job's log
//	11 <job> l t <step u32> <shard u64>    head of a task's log: which chunks are its
//	11 <job> m <step u32>                  group: a map or fold step's cursor and counts
//	11 <job> n <step u32> <node u64>       how many children a fold node still waits for
//	11 <job> q h                           inbox: the job's queues of buffered signals, one per name
//	11 <job> q r <step u32>                receipt: where the signal that a step took came from
//	11 <job> q s                           submission from which an entity's next job would start
//	11 <job> r <step u32> <shard u64>      result of a task, written once, if the job does not carry it
//	11 <job> s <step u32> <shard u64> <slot u32>   what a task has saved for its next attempt
//	11 <job> t <step u32> <shard u64>      task of a map or fold step, while it is not done
//	11 <job> u                             the job's compensation
//	11 <job> u c <job>                     child job that was purged with nothing left to compensate
//	11 <job> u p <step u32>                progress of a step that compensates child jobs
//	11 <job> v <name>                      what the job shows to those who follow it
//	11 <job> w                             how often the job has started itself anew
//	11 <job> x <blob>                      the job owns this blob
//	12 <graph>                             graph, by content hash
//	13 <graph>                             how many jobs refer to the graph
//	14 <queue u32> <kind u32> <part u64> <prio u8> <seq u64> <shard u64>   runnable: task or group, in its lane
//	15 <due u64> <duty u8> <ref>           timer
//	33 <due u64> <duty u8> <ref>           timer by the wall clock
//	16 <session u64>                       session
//	17 <session u64> <index u64> <pos u32> lease
//	18 <queue u32>                         queue
//	19 <kind u32>                          kind of task
//	1a <hash>                              the user's idempotency key -> job, by hash of namespace and key
//	1b <blob>                              blob: size and sums
//	1c <blob> <chunk u32>                  a blob's bytes, 256 KiB to a chunk
//	20 <part u64>                          partition that has tasks in a queue
//	21 <limit u32>                         limit
//	24 <queue u32>                         what is set for a queue: drain, purge, budgets; queue 0 is the cluster
//	25 <queue u32> <state u8> <ended u64> <job>   ended jobs of a queue that has a bound for them, oldest first
//	25 <queue u32> <state u8> ff..ff <job>        such a job that is still needed, and so is set aside
//	26 <namespace> 00 <name>               schedule: what the user has said
//	27 <schedule>                          schedule: how far it is
//	28 <schedule> <job>                    a job of the schedule that has not ended, or is being compensated
//	34 <zone>                              time zone that a schedule has: its rules
//	35 <name>                              token: its sum, and what its holder may do
//	36 <index u64> <n u32>                 deed: what somebody has changed
//	38 <name>                              namespace: its bounds, and its removal
//	37 "nodes"                             what nodes know each other by; in no backup
//	39 <node>                              node that was removed: its certificates are rejected
//	40 <hash> <seq u64>                    step that waits for a signal, by hash of namespace, signal and subject
//	41 <hash> <seq u64>                    signal for a subject that no step has waited for yet
//	42 <hash>                              key of a signal that has come
//	43                                     how many signals wait for somebody, and their bytes
//	43 i                                   sequence number from which subjects have an index
//	44 <queue u64> <seq u64>               signal buffered for a job, in a queue of its inbox
//	45 <hash>                              index of a subject: first and count of its signals and waiting steps
//	50 <version u32>                       version of tasks that unfinished jobs are bound to
//	5f                                     internal errors: how many, and the latest
//	2f <namespace> 00 <name>               webhook source
//	30 <hash>                              webhook receipt: a message that has become a job
//	31 <namespace> 00 <name>               webhook endpoint
//	32 <endpoint u64> d <seq u64>          delivery
//	32 <endpoint u64> e <place u64>        delivery that has ended, in the order of ends
//	32 <endpoint u64> p <due u64> <seq u64>  delivery that is pending
//	22 <limit u32> <partition>             what a rate limit has counted
//	22 00000000 <kind u32> <partition>     until when a handler has paused its kind
//	23 <limit u32> <partition> 00 <ms u64> how many attempts began at that time, of a window
//	29 <namespace> 00 <finished u64> <job>   dead set: a job in FAILURE
//	2a <redrive>                           redrive: dead jobs run again, at a rate
//	2c <hash>                              unique key -> job that holds it, by hash of namespace, workflow, mode and key
//	2d <batch>                             batch: state and counts
//	2e <batch> m <job>                     job of a batch: the state in which it has ended
//	2e <batch> s                           what the batch was created with: its callbacks
const (
	tagState    = 0x01
	TagConf     = 0x02
	TagJob      = 0x10
	TagData     = 0x11
	tagGraph    = 0x12
	TagRefs     = 0x13
	TagRunnable = 0x14
	TagTimer    = 0x15
	TagWall     = 0x33
	TagSession  = 0x16
	TagLease    = 0x17
	TagQueue    = 0x18
	TagKind     = 0x19
	TagUserKey  = 0x1a
	TagBlob     = 0x1b
	TagChunk    = 0x1c

	TagSource   = 0x2f
	TagReceipt  = 0x30
	TagEndpoint = 0x31
	TagDelivery = 0x32
	TagControl  = 0x24
	TagEnded    = 0x25
	TagSchedule = 0x26
	TagAgenda   = 0x27
	TagRunning  = 0x28
	TagZone     = 0x34
	TagDead     = 0x29
	TagRedrive  = 0x2a
	TagToken    = 0x35
	TagDeed     = 0x36
	TagNodes    = 0x37

	TagRemovedNode = 0x39

	TagNamespace = 0x38
	TagWaits     = 0x40
	TagLetter    = 0x41
	TagSignalKey = 0x42
	TagLetters   = 0x43
	TagBuffered  = 0x44
	TagSubject   = 0x45

	TagBound = 0x50

	TagIncidents = 0x5f
)

// Tags of the scheduler.
const (
	TagPartition = 0x20
	TagLimit     = 0x21
	TagLimiter   = 0x22
	TagBegan     = 0x23
)

// Parts of a job's data.
const (
	partBlock   = 'b'
	PartSignal  = 'g'
	PartInbox   = 'q'
	PartAttempt = 'h' // 'e' was the last error of a task, in format 1
	PartInput   = 'i'
	PartLink    = 'a'
	PartLog     = 'l'
	partGroup   = 'm'
	PartNode    = 'n'
	PartResult  = 'r'
	PartSaved   = 's'
	PartTask    = 't'
	PartUndo    = 'u'
	PartChild   = 'k'
	PartMany    = 'f'
	PartRun     = 'w'
	PartHalt    = 'p'
	PartShown   = 'v'
	PartOther   = 'o'
	PartBlob    = 'x'
)

// PartsOfRun are the parts that go when a job starts itself anew.
var PartsOfRun = []byte{PartAttempt, PartInput, PartChild, PartMany, PartLog, partGroup, PartNode, PartResult, PartSaved, PartTask, PartUndo, PartOther, PartBlob}

// Unique keys and batches.
const (
	TagUnique = 0x2c
	TagBatch  = 0x2d
	TagMember = 0x2e

	// Parts of a batch's data.

	PartMember    = 'm'
	PartCallbacks = 's'
)

// BlobID names a blob: 16 bytes chosen at random by the uploader.
type BlobID [16]byte

// GraphHash is the first half of the SHA-256 of a graph's canonical encoding.
type GraphHash [16]byte

var BigEndian = binary.BigEndian

func KeyState() []byte { return []byte{tagState, 's', 't', 'a', 't', 'e'} }

func KeyConf() []byte { return []byte{TagConf, 'c', 'o', 'n', 'f'} }

// NewKey begins a key. Its capacity is a constant, so that a key that is only looked at, or copied into the
// changes of a call, stays on the stack.
func NewKey(tag byte) []byte { return append(make([]byte, 0, 56), tag) }

func KeyJob(id JobID) []byte { return append(NewKey(TagJob), id[:]...) }

func ParseJobKey(k []byte) JobID { return JobID(k[1:17]) }

func KeyData(id JobID, part byte) []byte {
	return append(append(NewKey(TagData), id[:]...), part)
}

func KeyBlock(id JobID, block uint32) []byte {
	return BigEndian.AppendUint32(KeyData(id, partBlock), block)
}

func KeyInput(id JobID) []byte { return KeyData(id, PartInput) }

func KeyGroup(id JobID, step uint32) []byte {
	return BigEndian.AppendUint32(KeyData(id, partGroup), step)
}

func KeyOwned(id JobID, b BlobID) []byte { return append(KeyData(id, PartBlob), b[:]...) }

func KeyTaskPart(part byte, r TaskRef) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint32(KeyData(r.Job, part), r.Step), r.Shard)
}

func KeyTask(r TaskRef) []byte { return KeyTaskPart(PartTask, r) }

func KeyNode(r TaskRef) []byte { return KeyTaskPart(PartNode, r) }

func KeyResult(r TaskRef) []byte { return KeyTaskPart(PartResult, r) }

func KeyAttempts(r TaskRef) []byte { return KeyTaskPart(PartAttempt, r) }

func KeyAttempt(r TaskRef, n uint32) []byte { return BigEndian.AppendUint32(KeyAttempts(r), n) }

func ParseAttempt(k []byte) (r TaskRef, n uint32) { return ParseTaskPart(k), BigEndian.Uint32(k[30:]) }

func KeySaved(r TaskRef, slot uint32) []byte {
	return BigEndian.AppendUint32(KeyTaskPart(PartSaved, r), slot)
}

func KeyJobLog(id JobID) []byte { return append(KeyData(id, PartLog), 'h') }

// KeyLogChunks is the prefix of the chunks of a job's log.
func KeyLogChunks(id JobID) []byte { return append(KeyData(id, PartLog), 'c') }

func KeyLogChunk(id JobID, n uint64) []byte {
	return BigEndian.AppendUint64(KeyLogChunks(id), n)
}

func ParseLogChunk(k []byte) (n uint64) { return BigEndian.Uint64(k[19:]) }

func KeyTaskLog(r TaskRef) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint32(append(KeyData(r.Job, PartLog), 't'), r.Step), r.Shard)
}

func ParseTaskLog(k []byte) TaskRef {
	return TaskRef{Job: JobID(k[1:17]), Step: BigEndian.Uint32(k[19:]), Shard: BigEndian.Uint64(k[23:])}
}

// ParseTaskPart reads the keys of tasks, nodes, results, attempts and checkpoints.
func ParseTaskPart(k []byte) TaskRef {
	return TaskRef{Job: JobID(k[1:17]), Step: BigEndian.Uint32(k[18:]), Shard: BigEndian.Uint64(k[22:])}
}

func KeyGraph(h GraphHash) []byte { return append(NewKey(tagGraph), h[:]...) }

func KeyRefs(h GraphHash) []byte { return append(NewKey(TagRefs), h[:]...) }

func KeyLane(queue, kind uint32, part uint64, prio uint8) []byte {
	k := BigEndian.AppendUint32(BigEndian.AppendUint32(NewKey(TagRunnable), queue), kind)
	return append(BigEndian.AppendUint64(k, part), prio)
}

// KeyRunnable has the shard last: the tasks of a group share the group's place, each before the next,
// and the group itself (GroupShard) after all of them.
func KeyRunnable(queue, kind uint32, part uint64, prio uint8, seq, shard uint64) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint64(KeyLane(queue, kind, part, prio), seq), shard)
}

// place is what a runnable key says.
type place struct {
	Queue, Kind uint32
	Part        uint64
	Prio        uint8
	Seq         uint64
}

func ParseRunnable(k []byte) place {
	return place{BigEndian.Uint32(k[1:]), BigEndian.Uint32(k[5:]), BigEndian.Uint64(k[9:]), k[17], BigEndian.Uint64(k[18:])}
}

func KeyTimer(due int64, duty Duty, r TaskRef) []byte {
	k := append(BigEndian.AppendUint64(NewKey(TagTimer), uint64(due)), byte(duty))
	return AppendRef(k, r)
}

func KeyWallTimer(due int64, duty Duty, r TaskRef) []byte {
	k := KeyTimer(due, duty, r)
	k[0] = TagWall
	return k
}

// ParseTimer reads the keys of both orders.
func ParseTimer(k []byte) (due int64, d Duty, r TaskRef) {
	r, _ = ParseRef(k[10:])
	return int64(BigEndian.Uint64(k[1:])), Duty(k[9]), r
}

func KeySession(id uint64) []byte { return BigEndian.AppendUint64(NewKey(TagSession), id) }

func KeyLease(session uint64, f Fence) []byte {
	return BigEndian.AppendUint32(BigEndian.AppendUint64(BigEndian.AppendUint64(NewKey(TagLease), session), f.Index), f.Pos)
}

func ParseLease(k []byte) (session uint64, f Fence) {
	return BigEndian.Uint64(k[1:]), Fence{Index: BigEndian.Uint64(k[9:]), Pos: BigEndian.Uint32(k[17:])}
}

func KeyQueue(id uint32) []byte { return BigEndian.AppendUint32(NewKey(TagQueue), id) }

func KeyKind(id uint32) []byte { return BigEndian.AppendUint32(NewKey(TagKind), id) }

func KeyPartition(id uint64) []byte { return BigEndian.AppendUint64(NewKey(TagPartition), id) }

func KeyLimiter(limit uint32, partition string) []byte {
	return append(BigEndian.AppendUint32(NewKey(TagLimiter), limit), partition...)
}

func KeyPause(kind uint32, partition string) []byte {
	return append(BigEndian.AppendUint32(KeyLimiter(0, ""), kind), partition...)
}

func KeyBegan(limit uint32, partition string, ms int64) []byte {
	k := append(BigEndian.AppendUint32(NewKey(TagBegan), limit), partition...)
	return BigEndian.AppendUint64(append(k, 0), uint64(ms))
}

func ParseBegan(k []byte) (limit uint32, partition string, ms int64) {
	at := len(k) - 8
	return BigEndian.Uint32(k[1:]), string(k[5 : at-1]), int64(BigEndian.Uint64(k[at:]))
}

func KeyLimit(id uint32) []byte { return BigEndian.AppendUint32(NewKey(TagLimit), id) }

func KeyUserKey(h KeyHash) []byte { return append(NewKey(TagUserKey), h[:]...) }

func KeyBlob(b BlobID) []byte { return append(NewKey(TagBlob), b[:]...) }

func KeyChunk(b BlobID, n uint32) []byte {
	return BigEndian.AppendUint32(append(NewKey(TagChunk), b[:]...), n)
}

func KeyControl(queue uint32) []byte { return BigEndian.AppendUint32(NewKey(TagControl), queue) }

// KeyRetained lists ended jobs by the time of their end.
func KeyRetained(queue uint32, s JobState, endedMS int64, id JobID) []byte {
	return append(BigEndian.AppendUint64(KeyRetainedAll(queue, s), uint64(endedMS)), id[:]...)
}

// KeySetAside replaces the KeyRetained of a job that is still needed. It sorts after all of those.
func KeySetAside(queue uint32, s JobState, id JobID) []byte { return KeyRetained(queue, s, -1, id) }

func KeyRetainedAll(queue uint32, s JobState) []byte {
	return append(BigEndian.AppendUint32(NewKey(TagEnded), queue), byte(s))
}

func ParseRetained(k []byte) (endedMS int64, id JobID) {
	return int64(BigEndian.Uint64(k[6:])), JobID(k[14:30])
}

const RefBytes = 16 + 4 + 8

func AppendRef(b []byte, r TaskRef) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint32(append(b, r.Job[:]...), r.Step), r.Shard)
}

func ParseRef(b []byte) (TaskRef, bool) {
	if len(b) < RefBytes {
		return TaskRef{}, false
	}
	return TaskRef{Job: JobID(b[:16]), Step: BigEndian.Uint32(b[16:]), Shard: BigEndian.Uint64(b[20:])}, true
}

// PrefixEnd is the first key after all keys that begin with prefix.
func PrefixEnd(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] != 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return nil
}
