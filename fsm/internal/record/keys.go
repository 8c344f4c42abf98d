package record

import "encoding/binary"

// The keyspace. Every key starts with a one-byte tag, shown in hex. Numbers are big-endian, so keys
// sort numerically. Tags are stored: never change or reuse one. This list is complete: add each
// new key to it.
//
//	01 "state"                             machine record: applied index and term, time, counters
//	02 "conf"                              Raft configuration and its index
//	10 <job>                               job: header and first 32 steps; a single-task job also has its small values here
//	11 <job> a <sum>                       approval link, by the hash of its secret
//	11 <job> b <block u32>                 further steps of the job, 32 to a block
//	11 <job> d e <n u64>                   event of the job's output streams
//	11 <job> d h                           header of those events
//	11 <job> d p <path>                    newest batch that a task of the job or of a descendant has appended
//	11 <job> d r <step u32> <shard u64>    receipt of a task's latest append
//	11 <job> f <step u32>                  progress of a step that runs a child job for each item
//	11 <job> g <seq u64>                   signal that was buffered for the job before version 5
//	11 <job> h <step u32> <shard u64> <n u32>   attempt of a task that did not succeed, or that a retry has superseded
//	11 <job> i                             input of the job, unless it is in the job's record
//	11 <job> j <step u32>                  journal of a durable function: its length, and what it waits for
//	11 <job> j <step u32> <n u32>          entry of that journal
//	11 <job> j <step u32> r <kind> <name>  receipt of a message or reply that a rewind has removed
//	11 <job> k <step u32> [<item u64>]     link to the child job of a step or item
//	11 <job> o <step u32>                  overridden input of a task
//	11 <job> o <step u32> c                that input is the correction of a repair
//	11 <job> o <step u32> t                settings of a map that restarts from scratch
//	11 <job> o ffffffff <hash>             value of a branch decision, frozen when the input changed
//	11 <job> o p                           repair that a child job gets when its parent resumes it
//	11 <job> p                             pause state, and the steps before which the job will pause
//	11 <job> l c <n u64>                   chunk of the job's log: lines of one task
//	11 <job> l h                           header of the job's log
//	11 <job> l t <step u32> <shard u64>    header of a task's log: the list of its chunks
//	11 <job> m <step u32>                  group: a map or fold step's cursor and counts
//	11 <job> n <step u32> <node u64>       how many children a fold node still waits for
//	11 <job> q h                           inbox: the job's queues of buffered signals, one per name
//	11 <job> q l                           history of the job's links that send signals
//	11 <job> q r <step u32>                receipt: where the signal that a step took came from
//	11 <job> q s                           submission from which an entity's next job would start
//	11 <job> q u                           first and count of the requests that the run has consumed and not answered
//	11 <job> q v <seq u64>                 one of those requests
//	11 <job> r <step u32> <shard u64>      result of a task, written once, unless it is in the job's record
//	11 <job> s <step u32> <shard u64> <slot u32>   checkpoint or sub-step result of a task
//	11 <job> t <step u32> <shard u64>      task of a map or fold step, while it is not done
//	11 <job> u                             the job's compensation
//	11 <job> u c <job>                     child job that was purged with nothing left to compensate
//	11 <job> u k                           the job was canceled without compensation
//	11 <job> u o <step> <generation> <item>   note about a task whose outcome is uncertain
//	11 <job> u p <step u32>                progress of a step that compensates child jobs
//	11 <job> v <name>                      value that the job has published
//	11 <job> w                             how often the job has continued as new
//	11 <job> w c                           the job is being canceled by a bulk operation or with its batch
//	11 <job> w f <job>                     child job that has not succeeded
//	11 <job> w u ...                       report of tasks that were not compensated
//	11 <job> w x                           the job's parent was deleted, so the job must not run again
//	11 <job> x <blob>                      the job owns this blob
//	11 <job> y <run u64>                   attempts of an earlier run of a job that has continued as new
//	11 <job> z                             how many descendants were retried alone, and under which job this one was
//	11 <job> z <job>                       descendant that was retried alone and has not settled
//	12 <graph>                             graph, by content hash
//	13 <graph>                             how many jobs refer to the graph
//	14 <queue u32> <kind u32> <part u64> <prio u8> <seq u64> <shard u64>   runnable: task or group, in its lane
//	1d <lane, as in 14> <place u64> <order u64> <shard u64>   runnable task that has kept its job's place
//	15 <due u64> <kind u8> <ref>           timer
//	33 <due u64> <kind u8> <ref>           timer by the wall clock
//	3b 00..00 <kind u8> <ref>              timer that is held until the disk pause ends
//	16 <session u64>                       session
//	17 <session u64> <index u64> <pos u32> lease
//	18 <queue u32>                         queue
//	19 <kind u32>                          kind of task
//	1a <hash>                              the user's idempotency key -> job, by hash of namespace and key
//	1b <blob>                              blob: size and checksums
//	1c <blob> <chunk u32>                  a blob's bytes, 256 KiB to a chunk
//	20 <part u64>                          partition that has tasks in a queue
//	21 <limit u32>                         limit
//	24 <queue u32>                         queue settings: drain, purge, quota, retention; queue 0 is the cluster
//	25 <queue u32> <state u8> <ended u64> <job>   retention index: ended jobs of a queue with a retention limit, oldest first
//	25 <queue u32> <state u8> ff..ff <job>        ended job that is still needed, and so is exempt from that limit
//	26 <namespace> 00 <name>               schedule: definition
//	27 <schedule>                          schedule: progress
//	28 <schedule> <job>                    a job of the schedule that has not ended, or is being compensated
//	34 <zone>                              rules of a time zone that a schedule uses
//	35 <name>                              token: hash of its secret, role and scope
//	36 <index u64> <n u32>                 audit event
//	38 <name>                              namespace: quotas, and progress of its deletion
//	37 "nodes"                             inter-node key; left out of backups
//	39 <node>                              node that was removed: its certificates are rejected
//	40 <hash> <seq u64>                    step that waits for a signal, by hash of namespace, signal and subject
//	41 <hash> <seq u64>                    signal for a subject that no step has waited for yet
//	42 <hash>                              deduplication key of a signal
//	43                                     number and size of the signals that are buffered for subjects
//	43 i                                   sequence number from which subjects have an index
//	43 r <queue u64> <seq u64>             the buffered signal with this key is a request
//	44 <queue u64> <seq u64>               signal buffered for a job, in a queue of its inbox
//	45 <hash>                              index of a subject: first and count of its signals and waiting steps
//	46 <hash>                              request, and its outcome
//	47 q <hash> <place u64>                job that is queued for a unique key
//	47 j <job>                             the place of such a job
//	47 n <hash>                            how many compensation jobs of descendants run under a unique key
//	47 c <job>                             the keys that count a compensation job
//	48 h <kind u32> <ref>                  durable function that is held
//	48 w <kind u32> <ref>                  durable function that waits in First, and has other signals
//	4c <namespace> 00 <job>                saga whose compensation is or was stuck -> its compensation job
//	4e <namespace> 00 <job>                failed or canceled job with tasks that were not compensated
//	50 <version u32>                       worker version that unfinished jobs are pinned to
//	51 d <namespace> 00 <name> 00 <task u8> <^seq u64>   registered workflow, as one release defines it
//	51 o <namespace> 00 <name>             last definition of a workflow that no worker has now
//	51 r <namespace> 00 <release>          release: its workflows' names, and how many sessions have it
//	51 s <session u64>                     the release of a session
//	51 u <namespace> 00                    size of a namespace's definitions
//	51 v <namespace> 00 <version> 00 <release>   how many sessions of a version have a release
//	51 w <namespace> 00 <version> 00 <name>      last definition of a workflow in a worker version
//	51 x <namespace> 00                    the versions under 51 w, and their total size
//	5f                                     internal errors: how many, and the latest
//	2f <namespace> 00 <name>               webhook source
//	30 <hash>                              webhook receipt: a message that has become a job
//	31 <namespace> 00 <name>               webhook endpoint
//	32 <endpoint u64> d <seq u64>          delivery
//	32 <endpoint u64> e <place u64>        index of ended deliveries, in the order in which they ended
//	32 <endpoint u64> p <due u64> <seq u64>  index of pending deliveries, by due time
//	22 <limit u32> <partition>             state of a rate limit
//	22 00000000 <kind u32> <partition>     until when a handler has paused its kind
//	23 <limit u32> <partition> 00 <ms u64> window limit: how many attempts started at that time
//	29 <namespace> 00 <finished u64> <job>   dead-letter queue: a job in FAILURE
//	2a <redrive>                           redrive: a rate-limited retry or discard of dead jobs, or a bulk operation
//	2c <hash>                              unique key -> job that holds it, by hash of namespace, workflow, mode and key
//	2d <batch>                             batch: state and counts
//	2e <batch> m <job>                     job of a batch: the state in which it has ended
//	2e <batch> s                           callbacks and other settings of the batch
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
	TagHeld     = 0x3b
	TagSession  = 0x16
	TagLease    = 0x17
	TagQueue    = 0x18
	TagKind     = 0x19
	TagUserKey  = 0x1a
	TagBlob     = 0x1b
	TagChunk    = 0x1c

	TagSource     = 0x2f
	TagReceipt    = 0x30
	TagEndpoint   = 0x31
	TagDelivery   = 0x32
	TagControl    = 0x24
	TagEnded      = 0x25
	TagSchedule   = 0x26
	TagAgenda     = 0x27
	TagRunning    = 0x28
	TagZone       = 0x34
	TagDead       = 0x29
	TagRedrive    = 0x2a
	TagToken      = 0x35
	TagAuditEvent = 0x36
	TagNodes      = 0x37

	TagRemovedNode = 0x39

	TagNamespace      = 0x38
	TagWaits          = 0x40
	TagBufferedSignal = 0x41
	TagSignalKey      = 0x42
	TagSignalBuffer   = 0x43
	TagBuffered       = 0x44
	TagSubject        = 0x45
	TagRequest        = 0x46
	TagKeyQueue       = 0x47
	TagOffer          = 0x48
	TagStuck          = 0x4c
	TagUncertain      = 0x4e

	TagBound   = 0x50
	TagCatalog = 0x51

	TagIncidents = 0x5f
)

// Tags of the dispatcher's records.
const (
	TagKeptPlace = 0x1d
	TagPartition = 0x20
	TagLimit     = 0x21
	TagLimiter   = 0x22
	TagBegan     = 0x23
)

// Parts of a job's data: the byte that follows the job ID in a TagData key.
const (
	partBlock   = 'b'
	PartSignal  = 'g'
	PartInbox   = 'q'
	PartAttempt = 'h' // 'e' held the last error of a task in format 1
	PartInput   = 'i'
	PartJournal = 'j'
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
	PartPastRun = 'y'
	PartAlone   = 'z'
	PartStream  = 'd'
)

// PartsOfRun lists the parts that are deleted when a job continues as new.
var PartsOfRun = []byte{
	PartAttempt, PartInput, PartChild, PartMany, PartLog, partGroup, PartNode, PartResult, PartSaved, PartTask,
	PartUndo, PartOther, PartBlob,
}

// Tags of unique keys and batches.
const (
	TagUnique = 0x2c
	TagBatch  = 0x2d
	TagMember = 0x2e

	// Parts of a batch's data.

	PartMember    = 'm'
	PartCallbacks = 's'
)

// BlobID identifies a blob. The uploader chooses the 16 bytes at random.
type BlobID [16]byte

// GraphHash is the first half of the SHA-256 of a graph's canonical encoding.
type GraphHash [16]byte

// BigEndian is the byte order of all numbers in keys.
var BigEndian = binary.BigEndian

// KeyState returns the key of the machine's own record.
func KeyState() []byte { return []byte{tagState, 's', 't', 'a', 't', 'e'} }

// KeyConf returns the key of the Raft configuration.
func KeyConf() []byte { return []byte{TagConf, 'c', 'o', 'n', 'f'} }

// NewKey starts a key with its tag. The capacity is constant, so a key that does not escape is
// allocated on the stack.
func NewKey(tag byte) []byte { return append(make([]byte, 0, 56), tag) }

// KeyJob returns the key of a job's record.
func KeyJob(id JobID) []byte { return append(NewKey(TagJob), id[:]...) }

// ParseJobKey is the inverse of KeyJob.
func ParseJobKey(k []byte) JobID { return JobID(k[1:17]) }

// KeyData returns the prefix of one part of a job's data.
func KeyData(id JobID, part byte) []byte {
	return append(append(NewKey(TagData), id[:]...), part)
}

// KeyBlock returns the key of a block of steps that do not fit into the job's record.
func KeyBlock(id JobID, block uint32) []byte {
	return BigEndian.AppendUint32(KeyData(id, partBlock), block)
}

// KeyInput returns the key of a job's input.
func KeyInput(id JobID) []byte { return KeyData(id, PartInput) }

// KeyGroup returns the key of the progress record of a map or fold step.
func KeyGroup(id JobID, step uint32) []byte {
	return BigEndian.AppendUint32(KeyData(id, partGroup), step)
}

// KeyOwned returns the key that records that a job owns a blob.
func KeyOwned(id JobID, b BlobID) []byte { return append(KeyData(id, PartBlob), b[:]...) }

// KeyTaskPart returns the key of a task in one part of its job's data.
func KeyTaskPart(part byte, r TaskRef) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint32(KeyData(r.Job, part), r.Step), r.Shard)
}

// KeyTask returns the key of a task of a map or fold step.
func KeyTask(r TaskRef) []byte { return KeyTaskPart(PartTask, r) }

// KeyNode returns the key that counts the inputs for which a fold node still waits.
func KeyNode(r TaskRef) []byte { return KeyTaskPart(PartNode, r) }

// KeyResult returns the key of a task's result.
func KeyResult(r TaskRef) []byte { return KeyTaskPart(PartResult, r) }

// KeyAttempts returns the prefix of a task's unsuccessful attempts.
func KeyAttempts(r TaskRef) []byte { return KeyTaskPart(PartAttempt, r) }

// KeyAttempt returns the key of unsuccessful attempt n of a task.
func KeyAttempt(r TaskRef, n uint32) []byte { return BigEndian.AppendUint32(KeyAttempts(r), n) }

// ParseAttempt is the inverse of KeyAttempt.
func ParseAttempt(k []byte) (r TaskRef, n uint32) { return ParseTaskPart(k), BigEndian.Uint32(k[30:]) }

// KeySaved returns the key of one checkpoint slot of a task.
func KeySaved(r TaskRef, slot uint32) []byte {
	return BigEndian.AppendUint32(KeyTaskPart(PartSaved, r), slot)
}

// KeyJobLog returns the key of the header of a job's log.
func KeyJobLog(id JobID) []byte { return append(KeyData(id, PartLog), 'h') }

// KeyLogChunks returns the prefix of the chunks of a job's log.
func KeyLogChunks(id JobID) []byte { return append(KeyData(id, PartLog), 'c') }

// KeyLogChunk returns the key of chunk n of a job's log.
func KeyLogChunk(id JobID, n uint64) []byte {
	return BigEndian.AppendUint64(KeyLogChunks(id), n)
}

// ParseLogChunk returns the chunk number in a KeyLogChunk key.
func ParseLogChunk(k []byte) (n uint64) { return BigEndian.Uint64(k[19:]) }

// KeyTaskLog returns the key of the header of a task's log.
func KeyTaskLog(r TaskRef) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint32(append(KeyData(r.Job, PartLog), 't'), r.Step), r.Shard)
}

// ParseTaskLog is the inverse of KeyTaskLog.
func ParseTaskLog(k []byte) TaskRef {
	return TaskRef{Job: JobID(k[1:17]), Step: BigEndian.Uint32(k[19:]), Shard: BigEndian.Uint64(k[23:])}
}

// ParseTaskPart returns the task in the key of a task, fold node, result, attempt or checkpoint.
func ParseTaskPart(k []byte) TaskRef {
	return TaskRef{Job: JobID(k[1:17]), Step: BigEndian.Uint32(k[18:]), Shard: BigEndian.Uint64(k[22:])}
}

// KeyGraph returns the key of a graph.
func KeyGraph(h GraphHash) []byte { return append(NewKey(tagGraph), h[:]...) }

// KeyRefs returns the key of a graph's reference count.
func KeyRefs(h GraphHash) []byte { return append(NewKey(TagRefs), h[:]...) }

// KeyLane returns the prefix of a lane: the runnable tasks that share a queue, task kind, partition
// and priority.
func KeyLane(queue, kind uint32, part uint64, prio uint8) []byte {
	k := BigEndian.AppendUint32(BigEndian.AppendUint32(NewKey(TagRunnable), queue), kind)
	return append(BigEndian.AppendUint64(k, part), prio)
}

// KeyRunnable returns the key of a runnable task in its lane. The shard comes last because all
// tasks of a map or fold share one sequence number: they sort by shard, followed by the entry for
// the items that have no task yet (GroupShard).
func KeyRunnable(queue, kind uint32, part uint64, prio uint8, seq, shard uint64) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint64(KeyLane(queue, kind, part, prio), seq), shard)
}

// runnableKey holds the fields of a KeyRunnable key, except the shard.
type runnableKey struct {
	Queue, Kind uint32
	Part        uint64
	Prio        uint8
	Seq         uint64
}

// ParseRunnable parses a KeyRunnable key.
func ParseRunnable(k []byte) runnableKey {
	return runnableKey{BigEndian.Uint32(k[1:]), BigEndian.Uint32(k[5:]), BigEndian.Uint64(k[9:]), k[17], BigEndian.Uint64(k[18:])}
}

// KeyTimer returns the key of a timer that is due at an elapsed time.
func KeyTimer(due int64, kind TimerKind, r TaskRef) []byte {
	k := append(BigEndian.AppendUint64(NewKey(TagTimer), uint64(due)), byte(kind))
	return AppendRef(k, r)
}

// KeyWallTimer returns the key of a timer that is due at a wall-clock time.
func KeyWallTimer(due int64, kind TimerKind, r TaskRef) []byte {
	k := KeyTimer(due, kind, r)
	k[0] = TagWall
	return k
}

// KeyHeldTimer returns the key of a timer that is due when the disk pause ends.
func KeyHeldTimer(kind TimerKind, r TaskRef) []byte {
	k := KeyTimer(0, kind, r)
	k[0] = TagHeld
	return k
}

// ParseTimer is the inverse of KeyTimer, KeyWallTimer and KeyHeldTimer.
func ParseTimer(k []byte) (due int64, d TimerKind, r TaskRef) {
	r, _ = ParseRef(k[10:])
	return int64(BigEndian.Uint64(k[1:])), TimerKind(k[9]), r
}

// KeySession returns the key of a worker session.
func KeySession(id uint64) []byte { return BigEndian.AppendUint64(NewKey(TagSession), id) }

// KeyLease returns the key of a lease that a session holds.
func KeyLease(session uint64, f Fence) []byte {
	return BigEndian.AppendUint32(BigEndian.AppendUint64(BigEndian.AppendUint64(NewKey(TagLease), session), f.Index), f.Pos)
}

// ParseLease is the inverse of KeyLease.
func ParseLease(k []byte) (session uint64, f Fence) {
	return BigEndian.Uint64(k[1:]), Fence{Index: BigEndian.Uint64(k[9:]), Pos: BigEndian.Uint32(k[17:])}
}

// KeyQueue returns the key of a queue.
func KeyQueue(id uint32) []byte { return BigEndian.AppendUint32(NewKey(TagQueue), id) }

// KeyKind returns the key of a task kind.
func KeyKind(id uint32) []byte { return BigEndian.AppendUint32(NewKey(TagKind), id) }

// KeyPartition returns the key of a partition (a fairness key).
func KeyPartition(id uint64) []byte { return BigEndian.AppendUint64(NewKey(TagPartition), id) }

// KeyLimiter returns the key of a rate limit's state for one partition.
func KeyLimiter(limit uint32, partition string) []byte {
	return append(BigEndian.AppendUint32(NewKey(TagLimiter), limit), partition...)
}

// KeyPause returns the key that records until when a handler has paused a task kind in a partition.
func KeyPause(kind uint32, partition string) []byte {
	return append(BigEndian.AppendUint32(KeyLimiter(0, ""), kind), partition...)
}

// KeyBegan returns the key that counts the attempts that started at time ms, for a window limit.
func KeyBegan(limit uint32, partition string, ms int64) []byte {
	k := append(BigEndian.AppendUint32(NewKey(TagBegan), limit), partition...)
	return BigEndian.AppendUint64(append(k, 0), uint64(ms))
}

// ParseBegan is the inverse of KeyBegan.
func ParseBegan(k []byte) (limit uint32, partition string, ms int64) {
	at := len(k) - 8
	return BigEndian.Uint32(k[1:]), string(k[5 : at-1]), int64(BigEndian.Uint64(k[at:]))
}

// KeyLimit returns the key of a limit.
func KeyLimit(id uint32) []byte { return BigEndian.AppendUint32(NewKey(TagLimit), id) }

// KeyUserKey returns the storage key of an idempotency key.
func KeyUserKey(h KeyHash) []byte { return append(NewKey(TagUserKey), h[:]...) }

// KeyBlob returns the key of a blob's size and checksums.
func KeyBlob(b BlobID) []byte { return append(NewKey(TagBlob), b[:]...) }

// KeyChunk returns the key of chunk n of a blob.
func KeyChunk(b BlobID, n uint32) []byte {
	return BigEndian.AppendUint32(append(NewKey(TagChunk), b[:]...), n)
}

// KeyControl returns the key of a queue's operator settings. Queue 0 stands for the cluster.
func KeyControl(queue uint32) []byte { return BigEndian.AppendUint32(NewKey(TagControl), queue) }

// KeyRetained returns a job's key in its queue's retention index, which is ordered by end time.
func KeyRetained(queue uint32, s JobState, endedMS int64, id JobID) []byte {
	return append(BigEndian.AppendUint64(KeyRetainedAll(queue, s), uint64(endedMS)), id[:]...)
}

// KeySetAside returns the key that replaces KeyRetained while a job is exempt from retention. It
// sorts after every KeyRetained key of the same queue and state.
func KeySetAside(queue uint32, s JobState, id JobID) []byte { return KeyRetained(queue, s, -1, id) }

// KeyRetainedAll returns the prefix of a queue's retention index for one job state.
func KeyRetainedAll(queue uint32, s JobState) []byte {
	return append(BigEndian.AppendUint32(NewKey(TagEnded), queue), byte(s))
}

// ParseRetained returns the end time and the job in a KeyRetained key.
func ParseRetained(k []byte) (endedMS int64, id JobID) {
	return int64(BigEndian.Uint64(k[6:])), JobID(k[14:30])
}

// KeyStuckIn returns the prefix of a namespace in the index of stuck compensations.
func KeyStuckIn(namespace string) []byte { return append(append(NewKey(TagStuck), namespace...), 0) }

// KeyStuck returns the key of a saga in that index. The value is the ID of its compensation job,
// which is zero if none could be created.
func KeyStuck(namespace string, saga JobID) []byte { return append(KeyStuckIn(namespace), saga[:]...) }

// ParseStuck returns the saga in a KeyStuck key.
func ParseStuck(k []byte) JobID { return JobID(k[len(k)-len(JobID{}):]) }

// RefBytes is the size of an encoded TaskRef.
const RefBytes = 16 + 4 + 8

// AppendRef appends the fixed-size encoding of r to b.
func AppendRef(b []byte, r TaskRef) []byte {
	return BigEndian.AppendUint64(BigEndian.AppendUint32(append(b, r.Job[:]...), r.Step), r.Shard)
}

// ParseRef decodes the TaskRef at the start of b. It reports false if b is too short.
func ParseRef(b []byte) (TaskRef, bool) {
	if len(b) < RefBytes {
		return TaskRef{}, false
	}
	return TaskRef{Job: JobID(b[:16]), Step: BigEndian.Uint32(b[16:]), Shard: BigEndian.Uint64(b[20:])}, true
}

// PrefixEnd returns the first key after all keys with the prefix, or nil if there is none.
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

// KeyChild returns the key of the link from a step to its child job. Shard n+1 is the link of item
// n. The value is the child's ID, followed by the child's error if the parent tolerates its
// failure.
func KeyChild(ref TaskRef) []byte {
	k := BigEndian.AppendUint32(KeyData(ref.Job, PartChild), ref.Step)
	if ref.Shard > 0 {
		k = BigEndian.AppendUint64(k, ref.Shard)
	}
	return k
}

// ParseChild is the inverse of KeyChild.
func ParseChild(k []byte) TaskRef {
	r := TaskRef{Job: JobID(k[1:17]), Step: BigEndian.Uint32(k[18:])}
	if len(k) > 22 {
		r.Shard = BigEndian.Uint64(k[22:])
	}
	return r
}

// KeyDeadIn returns the prefix of a namespace in the dead-letter queue.
func KeyDeadIn(namespace string) []byte { return append(append(NewKey(TagDead), namespace...), 0) }

// KeyDead returns the key of a failed job in the dead-letter queue.
func KeyDead(namespace string, finished int64, id JobID) []byte {
	return append(BigEndian.AppendUint64(KeyDeadIn(namespace), uint64(finished)), id[:]...)
}
