package cluster

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/fsm"
)

// shortLog makes a node flush and cut its log all the time.
func shortLog(c *Config) { c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = 8, time.Second, 4 }

// advance submits jobs until the leader's log begins above index.
func (w *world) advance(leader *testNode, index uint64) {
	w.t.Helper()
	for range 1000 {
		for range 10 {
			w.submit(leader)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if leader.Status().FirstLogIndex > index+1 {
			return
		}
	}
	w.t.Fatalf("the log still begins at %d", leader.Status().FirstLogIndex)
}

// lag starts the nodes, submits a job, and isolates a follower until it needs a snapshot.
func (w *world) lag(change func(*Config), ids ...string) (leader *testNode, lagging string, job fsm.JobID) {
	w.t.Helper()
	for _, id := range ids {
		w.start(id, change)
	}
	leader = w.leader(ids...)
	job, index := w.submit(leader)
	w.caughtUp(index, ids...)
	lagging = w.others(leader, ids...)[0]
	w.isolate(lagging)
	w.advance(leader, index)
	return leader, lagging, job
}

// overTransport wraps a node's transport, and configures a short log.
func overTransport(wrap func(inner raft.Transport, votes raft.WithPreVote) raft.Transport) func(*Config) {
	return func(c *Config) {
		shortLog(c)
		open := c.RaftTransport
		c.RaftTransport = func() (raft.Transport, error) {
			inner, err := open()
			return wrap(inner, inner.(raft.WithPreVote)), err
		}
	}
}

func (w *world) others(leader *testNode, ids ...string) (others []string) {
	for _, id := range ids {
		if id != leader.id {
			others = append(others, id)
		}
	}
	return others
}

// checkLog checks that a node's log has no gap, and continues from its state on disk.
func (w *world) checkLog(id string) {
	w.t.Helper()
	n := w.nodes[id]
	s := n.Status()
	if s.FirstLogIndex > s.FlushedIndex+1 || (s.FirstLogIndex == 0 && s.AppliedIndex != s.FlushedIndex) {
		w.t.Errorf("%s: the log begins at %d, on disk is %d", id, s.FirstLogIndex, s.FlushedIndex)
	}
	for index := s.FirstLogIndex; index > 0 && index <= s.LastLogIndex; index++ {
		if err := n.log.GetLog(index, new(raft.Log)); err != nil {
			w.t.Errorf("%s: log entry %d of %d to %d: %v", id, index, s.FirstLogIndex, s.LastLogIndex, err)
		}
	}
}

func TestSnapshot_LaggingNodeGetsTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		leader, lagging, _ := w.lag(shortLog, ids...)
		w.heal(lagging)
		w.caughtUp(leader.Status().AppliedIndex, ids...)
		leader = w.leader(ids...)
		w.sameHash(leader, ids...)
		for _, id := range ids {
			w.checkLog(id)
		}

		// The installed state survives a restart, and the node continues from it.
		if err := w.stop(lagging); err != nil {
			t.Fatal(err)
		}
		w.start(lagging, shortLog)
		leader = w.leader(ids...)
		_, index := w.submit(leader)
		w.caughtUp(index, ids...)
		w.sameHash(leader, ids...)
		w.checkLog(lagging)
	})
}

// A node keeps its own state when a snapshot is corrupted in transit.
func TestSnapshot_CorruptSnapshotIsRejectedWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		var flip, tried atomic.Int64
		flip.Store(-1)
		damaging := overTransport(func(inner raft.Transport, votes raft.WithPreVote) raft.Transport {
			return &damagingTransport{Transport: inner, WithPreVote: votes, flip: &flip, tried: &tried}
		})
		leader, lagging, job := w.lag(damaging, ids...)

		for _, at := range []int64{0, 9, 40, 1000, 3000} {
			flip.Store(at)
			before, _ := w.nodes[lagging].Machine().Applied()
			refused := tried.Load()
			w.heal(lagging)
			w.until("a damaged snapshot was sent", func() bool { return tried.Load() > refused+1 })
			w.isolate(lagging)
			synctest.Wait()
			if after, _ := w.nodes[lagging].Machine().Applied(); after != before || !w.hasJob(lagging, job) {
				t.Errorf("byte %d damaged: the state was at %d and is at %d", at, before, after)
			}
		}
		if exits := w.exits(lagging); exits != nil {
			t.Errorf("the node exited with %v", exits)
		}
		flip.Store(-1)
		w.heal(lagging)
		w.until("the cluster is whole", func() bool { return w.nodes[lagging].Status().AppliedIndex >= leader.Status().AppliedIndex })
		leader = w.leader(ids...)
		w.sameHash(leader, ids...)
	})
}

// damagingTransport flips one bit of every snapshot that it sends.
type damagingTransport struct {
	raft.Transport
	raft.WithPreVote
	flip  *atomic.Int64 // of which byte; -1 = of none
	tried *atomic.Int64
}

func (d *damagingTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if at := d.flip.Load(); at >= 0 {
		data = &damagingReader{from: data, at: at % args.Size}
	}
	err := d.Transport.InstallSnapshot(id, to, args, resp, data)
	d.tried.Add(1)
	return err
}

type damagingReader struct {
	from io.Reader
	at   int64
}

func (d *damagingReader) Read(p []byte) (int, error) {
	n, err := d.from.Read(p)
	if d.at >= 0 && d.at < int64(n) {
		p[d.at] ^= 0x10
	}
	d.at -= int64(n)
	return n, err
}

// An isolated leader has uncommitted entries beyond the others' last index. The majority has
// compacted its log, so the old leader gets a snapshot that conflicts with its log.
func TestSnapshot_ConflictingTailIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		for _, id := range ids {
			w.start(id, shortLog)
		}
		old := w.leader(ids...)
		_, index := w.submit(old)
		w.caughtUp(index, ids...)
		w.isolate(old.id)
		w.tail(old, 500)
		rest := w.others(old, ids...)
		leader := w.leader(rest...)
		w.advance(leader, index)
		if last := old.Status().LastLogIndex; last <= leader.Status().AppliedIndex {
			t.Fatalf("the tail ends at %d, the cluster is at %d already", last, leader.Status().AppliedIndex)
		}
		before := old.instance.Load()
		w.heal(old.id)
		w.until("the old leader has followed", func() bool {
			return old.Status().AppliedIndex >= leader.Status().AppliedIndex
		})
		if old.instance.Load() == before {
			t.Error("Raft was not started over")
		}
		leader = w.leader(ids...)
		w.submit(leader)
		w.sameHash(leader, ids...)
		for _, id := range ids {
			w.checkLog(id)
			if exits := w.exits(id); exits != nil {
				t.Errorf("%s exited with %v", id, exits)
			}
		}
	})
}

// tail appends entries to the log of a leader that is cut off.
func (w *world) tail(old *testNode, count int) {
	w.t.Helper()
	data, err := fsm.EncodeEntry(1, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	want := old.Status().LastLogIndex + uint64(count)
	for range count {
		go old.instance.Load().raft.Apply(data, 0)
		synctest.Wait()
	}
	if last := old.Status().LastLogIndex; last < want {
		w.t.Fatalf("the tail ends at %d, not %d", last, want)
	}
}

// The process crashed between switching to a received state and discarding the old log.
func TestSnapshot_CrashAfterActivatingTheNewState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		for _, id := range ids {
			w.start(id, shortLog)
		}
		leader := w.leader(ids...)
		_, index := w.submit(leader)
		w.caughtUp(index, ids...)
		lagging := w.others(leader, ids...)[0]
		if err := w.stop(lagging); err != nil {
			t.Fatal(err)
		}
		w.advance(leader, index)
		w.flipTo(lagging, leader)
		w.start(lagging, shortLog)
		leader = w.leader(ids...)
		_, index = w.submit(leader)
		w.caughtUp(index, ids...)
		w.sameHash(leader, ids...)
		w.checkLog(lagging)
	})
}

// Entries acknowledged after a snapshot was installed must not be discarded as leftovers, although
// the log starts after the state's last entry.
func TestSnapshot_EntriesAfterAnInstalledStateSurviveACrash(t *testing.T) {
	for _, kind := range []string{"a node with a log", "an empty node"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { survives(t, kind == "an empty node") })
		})
	}
}

func survives(t *testing.T, empty bool) {
	w := newWorld(t)
	w.start("n1", shortLog)
	leader := w.leader("n1")
	_, index := w.submit(leader)
	long := func(c *Config) { shortLog(c); c.SnapshotInterval = time.Hour }
	if !empty {
		for _, id := range []string{"n2", "n3"} {
			w.start(id, long, joining("n1:2"))
			w.until(id+" is a member", func() bool { return w.nodes[id].ClusterID() != "" && !w.nodes[id].currentIdentity().Joining })
		}
		index = leader.Status().AppliedIndex
		w.isolate("n2")
	}
	w.advance(leader, index)
	if !empty {
		w.heal("n2")
	} else {
		w.start("n2", long, joining("n1:2"))
	}
	w.until("n2 is a member", func() bool { return w.nodes["n2"].ClusterID() != "" && !w.nodes["n2"].currentIdentity().Joining })
	w.caughtUp(leader.Status().AppliedIndex, "n2")
	leader = w.leader("n1", "n2", "n3")
	_, index = w.submit(leader)
	w.caughtUp(index, "n2")
	before := w.nodes["n2"].Status()
	if before.FirstLogIndex != before.FlushedIndex+1 || before.LastLogIndex < index {
		t.Fatalf("the log goes from %d to %d, on disk is %d", before.FirstLogIndex, before.LastLogIndex, before.FlushedIndex)
	}
	w.crash("n2", true, nil)
	w.start("n2", long, joining("n1:2"))
	w.until("Raft runs", func() bool { return w.nodes["n2"].instance.Load() != nil })
	after := w.nodes["n2"].Status()
	if after.AppliedIndex != before.FlushedIndex || after.LastLogIndex != before.LastLogIndex || after.FirstLogIndex != before.FirstLogIndex {
		t.Errorf("before the crash: %+v\nafter it: %+v", before, after)
	}
	w.heal("n2")
	leader = w.leader("n1", "n2", "n3")
	w.caughtUp(index, "n2")
	w.sameHash(leader, "n1", "n2")
}

// flipTo makes the state of one node the state of another, stopped one.
func (w *world) flipTo(stopped string, from *testNode) {
	w.t.Helper()
	r, wr := io.Pipe()
	go func() {
		_, err := from.Machine().WriteSnapshot(wr)
		wr.CloseWithError(err)
	}()
	fs := w.nodes[stopped].disk
	restored, err := fsm.RestoreSnapshot(fs, "/data/state/000002", r, fsm.Options{Logger: testLogger()})
	if err != nil {
		w.t.Fatal(err)
	}
	if err := (&datadir.StateDir{FS: fs, Path: "/data/state"}).SetCurrent(datadir.Current{Number: 2, Installed: restored.Index}); err != nil {
		w.t.Fatal(err)
	}
}

// A slow snapshot is sent only once, however many entries arrive meanwhile.
func TestSnapshot_TheLogWaitsForWhoHasJustGotTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		var sent atomic.Int64
		over := overTransport(func(inner raft.Transport, votes raft.WithPreVote) raft.Transport {
			return &slowTransport{Transport: inner, WithPreVote: votes, sent: &sent}
		})
		slow := func(c *Config) {
			over(c)
			c.CheckInvariants = false // each check reads all jobs
		}
		leader, lagging, _ := w.lag(slow, ids...)
		w.heal(lagging)
		for second := 0; sent.Load() == 0 || w.nodes[lagging].Status().AppliedIndex+50 < leader.Status().AppliedIndex; second++ {
			if second == 120 {
				t.Errorf("after two minutes of load it is at %d of %d", w.nodes[lagging].Status().AppliedIndex, leader.Status().AppliedIndex)
				break
			}
			for range 20 {
				w.submit(leader)
			}
			time.Sleep(time.Second)
		}
		if n := sent.Load(); n != 1 {
			t.Fatalf("the state was sent %d times", n)
		}
		w.advance(leader, leader.Status().AppliedIndex) // then the log is cut as before
	})
}

// slowTransport takes 20 seconds for a state, and a second for the entries that follow in a full
// message.
type slowTransport struct {
	raft.Transport
	raft.WithPreVote
	sent *atomic.Int64
}

func (s *slowTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	time.Sleep(20 * time.Second)
	err := s.Transport.InstallSnapshot(id, to, args, resp, data)
	s.sent.Add(1)
	return err
}

func (s *slowTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(args.Entries) > 30 {
		time.Sleep(time.Second)
	}
	return s.Transport.AppendEntries(id, to, args, resp)
}

// The leader repeats a request whose response was lost. The follower's log then starts after the
// request's previous entry, and the leader can commit nothing without that follower.
func TestSnapshot_TheFirstAppendAfterItMayBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		var loss lostResponse
		leader, lagging, _ := w.lag(overTransport(func(inner raft.Transport, votes raft.WithPreVote) raft.Transport {
			return &lossyTransport{inner, votes, &loss}
		}), ids...)
		if err := w.stop(w.others(leader, ids...)[1]); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // the leader steps down, so its next term starts with an uncommitted entry
		w.heal(lagging)
		leader = w.leader(leader.id, lagging)
		_, index := w.submit(leader)
		w.caughtUp(index, lagging)
		w.sameHash(leader, leader.id, lagging)
		if sent := loss.snapshots.Load(); sent != 1 || !loss.happened.Load() {
			t.Errorf("%d snapshots were sent, want 1; a response was lost: %v", sent, loss.happened.Load())
		}
	})
}

type lostResponse struct {
	snapshots, index atomic.Uint64
	happened         atomic.Bool
}

// lossyTransport loses the response to the first entries that follow a snapshot.
type lossyTransport struct {
	raft.Transport
	raft.WithPreVote
	loss *lostResponse
}

func (l *lossyTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	time.Sleep(time.Second) // lets time advance if snapshots are sent in a loop
	err := l.Transport.InstallSnapshot(id, to, args, resp, data)
	if err == nil && resp.Success {
		l.loss.snapshots.Add(1)
		l.loss.index.Store(args.LastLogIndex)
	}
	return err
}

func (l *lossyTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := l.Transport.AppendEntries(id, to, args, resp)
	first := len(args.Entries) > 0 && args.PrevLogEntry > 0 && args.PrevLogEntry == l.loss.index.Load()
	if err == nil && resp.Success && first && !l.loss.happened.Swap(true) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func TestSnapshot_ADelayedFirstAppendLeavesNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var delivered atomic.Bool
		w.start("n1", overTransport(func(inner raft.Transport, votes raft.WithPreVote) raft.Transport {
			return &lateFirstAppend{inner, votes, &delivered}
		}))
		leader := w.leader("n1")
		_, index := w.submit(leader)
		w.advance(leader, index)
		w.start("n2", joining("n1:2"))
		w.until("the delayed request has arrived", delivered.Load)
		_, index = w.submit(w.leader("n1"))
		w.caughtUp(index, "n2")
		w.checkLog("n2")
	})
}

// lateFirstAppend delivers a request with the log's first entry after each snapshot.
type lateFirstAppend struct {
	raft.Transport
	raft.WithPreVote
	delivered *atomic.Bool
}

func (d *lateFirstAppend) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := d.Transport.InstallSnapshot(id, to, args, resp, data); err != nil {
		return err
	}
	first := &raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term, Entries: []*raft.Log{{Index: 1, Term: 1, Type: raft.LogNoop}}}
	err := d.Transport.AppendEntries(id, to, first, new(raft.AppendEntriesResponse))
	d.delivered.Store(err == nil)
	return err
}
