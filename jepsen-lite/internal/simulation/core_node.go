package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// coreEntry is an entry of a simulated log.
type coreEntry struct {
	term uint64
	data []byte // nil in the first entry of a term
}

// coreNode is a state machine on a crashable in-memory disk, with a simulated Raft log.
type coreNode struct {
	index       int
	disk        *vfs.MemFS
	dir         string
	machine     *fsm.Machine // nil while the node is down
	log         []coreEntry  // log[i] has index i+1
	synced      int          // number of durable entries in log
	partitioned bool         // partitioned from all other nodes
	lags        bool         // receives no messages
	lives       int
	redeliver   uint64 // applied entries that the next apply delivers again
	flushed     uint64 // flushed index at the last crash
	hashes      map[uint64]string
	clock       atomic.Int64 // offset of its wall clock, in ns
}

func (n *coreNode) up() bool { return n.machine != nil }

func (n *coreNode) applied() uint64 {
	i, _ := n.machine.Applied()
	return i
}

func (n *coreNode) lastTerm() uint64 {
	if len(n.log) == 0 {
		return 0
	}
	return n.log[len(n.log)-1].term
}

func (n *coreNode) open() error {
	m, err := fsm.Open(n.disk, n.dir, fsm.Options{
		Logger: quiet, CacheBytes: 4 << 20,
		OnHash:     func(h fsm.HashResult) { n.hashes[h.Index] = h.Hash },
		OnIncident: func(i fsm.Incident) { panic(i.String() + "\n" + i.Stack) },
	})
	if err != nil {
		return fmt.Errorf("n%d cannot open its state: %w", n.index+1, err)
	}
	n.machine = m
	n.lives++
	n.redeliver = 20 // Raft redelivers entries after a restart
	return nil
}

// crash takes a running node down. Each unsynced write survives with the given probability. It
// returns the old state machine, which must stay open because a reader may still use it.
func (n *coreNode) crash(percent int, r *rand.Rand) (ghost *fsm.Machine) {
	left := n.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: r})
	ghost, n.flushed = n.machine, n.machine.Flushed().Index
	n.disk, n.machine = left, nil
	for n.synced < len(n.log) && r.IntN(100) < percent {
		n.synced++
	}
	n.log = n.log[:n.synced:n.synced]
	return ghost
}

// adopt makes the node's log match the leader's. It returns an error if that would replace an
// applied entry.
func (n *coreNode) adopt(leader []coreEntry) error {
	same := min(len(n.log), len(leader))
	for i := range same {
		if n.log[i].term != leader[i].term {
			same = i
			break
		}
	}
	if uint64(same) < n.applied() {
		return fmt.Errorf("n%d has applied up to %d, but the leader has a different entry at %d", n.index+1, n.applied(), same+1)
	}
	if same < len(n.log) && same < len(leader) {
		n.log = n.log[:same]
		n.synced = min(n.synced, same)
	}
	if len(leader) > len(n.log) {
		n.log = append(n.log[:len(n.log):len(n.log)], leader[len(n.log):]...)
	}
	return nil
}

// apply applies the entries up to the given index, and returns the results by index. together is
// the maximum batch size.
func (n *coreNode) apply(to uint64, together int) (map[uint64]*fsm.Result, error) {
	results := map[uint64]*fsm.Result{}
	from := n.applied()
	if to > from {
		from, n.redeliver = from-min(from, n.redeliver), 0
	}
	for at := from; at < to; {
		var batch []fsm.LogEntry
		for ; at < to && len(batch) < together; at++ {
			if e := n.log[at]; e.data != nil {
				batch = append(batch, fsm.LogEntry{Index: at + 1, Term: e.term, Data: e.data})
			} else if len(batch) > 0 {
				break
			} else if err := n.machine.SetConfiguration(at+1, e.term, coreMembers); err != nil {
				return nil, err
			}
		}
		if len(batch) == 0 {
			continue
		}
		got, err := n.machine.Apply(batch)
		if err != nil {
			return nil, err
		}
		for i, r := range got {
			results[batch[i].Index] = r
		}
	}
	return results, nil
}

// install replaces the state with a snapshot of another node's, and returns the old state machine.
func (n *coreNode) install(from *coreNode) (ghost *fsm.Machine, err error) {
	var stream bytes.Buffer
	w, err := from.machine.WriteSnapshot(&stream)
	if err != nil {
		return nil, err
	}
	dir := fmt.Sprintf("state%d", w.Index)
	if dir == n.dir || w.Index <= n.applied() {
		return nil, nil
	}
	if _, err := fsm.RestoreSnapshot(n.disk, dir, &stream, fsm.Options{Logger: quiet, CacheBytes: 4 << 20}); err != nil {
		return nil, err
	}
	root, err := n.disk.OpenDir("/")
	if err == nil {
		err = errors.Join(root.Sync(), root.Close())
	}
	if err != nil {
		return nil, err
	}
	ghost = n.machine
	n.dir = dir
	n.machine = nil
	n.log, n.synced = append([]coreEntry(nil), from.log[:w.Index]...), int(w.Index)
	return ghost, n.open()
}

// coreRecords adapts a log to committedlog.Node.Walk.
func coreRecords(log []coreEntry) func(func(cluster.LogRecord) error) error {
	return func(visit func(cluster.LogRecord) error) error {
		for i, e := range log {
			r := cluster.LogRecord{Index: uint64(i) + 1, Term: e.term, Data: e.data, Command: e.data != nil}
			if !r.Command {
				r.Configuration, r.Data = true, coreMembers
			}
			if err := visit(r); err != nil {
				return err
			}
		}
		return nil
	}
}

// coreMembers is the configuration in the first entry of each term.
var coreMembers = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{
	{ID: "n1", Address: "n1:1"}, {ID: "n2", Address: "n2:1"}, {ID: "n3", Address: "n3:1"},
}})

// coreLog implements engine.Log for one term.
type coreLog struct {
	w    *coreWorld
	term uint64
}

func (l *coreLog) Propose(data []byte, done func(*fsm.Result, error)) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	n := l.w.liveLeader()
	if n == nil || l.w.term != l.term {
		go done(nil, engine.ErrNotLeader)
		return
	}
	n.log = append(n.log, coreEntry{l.term, data})
	l.w.open[uint64(len(n.log))] = done
	select {
	case l.w.proposed <- struct{}{}:
	default:
	}
}

func (l *coreLog) VerifyLeader(context.Context) error {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	if n := l.w.liveLeader(); n == nil || l.w.term != l.term || len(l.w.reachable(n)) < l.w.majority() {
		return engine.ErrNotLeader
	}
	return nil
}
