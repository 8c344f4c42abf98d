package cluster

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// The tests in this file stop one of Raft's goroutines at the point where it holds values of an
// earlier moment, and let the cluster move on. docs/internals/raft.md explains each case.

// hooks intercept one node's calls to the network, its stores and its logger. Each may be set at
// any time.
type hooks struct {
	send       atomic.Pointer[func(to string, q *raft.AppendEntriesRequest) error]
	timeoutNow atomic.Pointer[func()]
	read       atomic.Pointer[func(index uint64)]
	write      atomic.Pointer[func(logs []*raft.Log)]
	vote       atomic.Pointer[func()]
	logged     atomic.Pointer[func(line string)]
}

func (h *hooks) Write(line []byte) (int, error) {
	if hook := h.logged.Load(); hook != nil {
		(*hook)(string(line))
	}
	return len(line), nil
}

func setHook[F any](hook *atomic.Pointer[F], f F) { hook.Store(&f) }

type hookedTransport struct {
	*raft.InmemTransport
	*hooks
}

func (t hookedTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if hook := t.send.Load(); hook != nil {
		if err := (*hook)(string(id), q); err != nil {
			return err
		}
	}
	return t.InmemTransport.AppendEntries(id, at, q, a)
}

func (t hookedTransport) TimeoutNow(id raft.ServerID, at raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	if hook := t.timeoutNow.Load(); hook != nil {
		(*hook)()
		return io.ErrUnexpectedEOF
	}
	return t.InmemTransport.TimeoutNow(id, at, q, a)
}

type hookedStore struct {
	raft.LogStore
	raft.StableStore
	*hooks
}

func (s hookedStore) GetLog(index uint64, log *raft.Log) error {
	if hook := s.read.Load(); hook != nil {
		(*hook)(index)
	}
	return s.LogStore.GetLog(index, log)
}

func (s hookedStore) StoreLogs(logs []*raft.Log) error {
	if hook := s.write.Load(); hook != nil {
		(*hook)(logs)
	}
	return s.LogStore.StoreLogs(logs)
}

func (s hookedStore) Set(key, value []byte) error {
	if hook := s.vote.Load(); hook != nil {
		(*hook)()
	}
	return s.StableStore.Set(key, value)
}

// hookedWorld starts a cluster, and returns when all nodes have the same log and nothing is in
// flight.
func hookedWorld(t *testing.T, ids ...string) (w *world, leader *testNode, all map[string]*hooks) {
	w, all = newWorld(t, ids...), map[string]*hooks{}
	for _, id := range ids {
		h := new(hooks)
		all[id] = h
		w.start(id, func(c *Config) {
			store := hookedStore{w.nodes[id].log, w.nodes[id].vote, h}
			c.LogCacheEntries = 1
			c.Logger = slog.New(slog.NewMultiHandler(c.Logger.Handler(), slog.NewTextHandler(h, nil)))
			c.OpenLogs = func(string) (LogStores, error) {
				return LogStores{Log: store, Stable: store, Close: func() error { return nil }}, nil
			}
			c.RaftTransport = func() (raft.Transport, error) {
				return hookedTransport{w.transport(id).(*raft.InmemTransport), h}, nil
			}
		})
	}
	leader = w.leader(ids...)
	_, index := w.submit(leader)
	w.caughtUp(index, ids...)
	return w, leader, all
}

// link connects or disconnects the Raft calls of one node to others.
func (w *world) link(from string, up bool, to ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range to {
		if t := w.transports[w.address(from)]; up {
			t.Connect(w.address(id), w.transports[w.address(id)])
		} else {
			t.Disconnect(w.address(id))
		}
	}
}

// appendEmpty has a leader append an entry without commands, and does not wait for its commit.
func (w *world) appendEmpty(leader *testNode) {
	entry, err := fsm.EncodeEntry(0, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	leader.instance.Load().raft.Apply(entry, 0)
	synctest.Wait()
}

// terms returns the term of each entry in a node's log.
func (w *world) terms(id string) (terms []uint64) {
	for index := uint64(1); ; index++ {
		var entry raft.Log
		if w.nodes[id].log.GetLog(index, &entry) != nil {
			return terms
		}
		terms = append(terms, entry.Term)
	}
}

func TestRaft_ADeposedLeaderSendsNoMixtureOfTwoLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3", "n4", "n5"}
		w, old, hooks := hookedWorld(t, ids...)
		others := w.others(old, ids...)
		follower, majority := others[0], others[1:]
		common := uint64(len(w.terms(old.id)))
		for _, id := range []string{old.id, follower} {
			w.link(id, false, majority...)
		}
		for _, id := range majority {
			w.link(id, false, old.id, follower)
		}

		// The follower gets one entry that is never committed. The request for the next two has
		// read its previous entry when it is paused.
		sent, resumed := make(chan struct{}), make(chan struct{})
		setHook(&hooks[old.id].send, func(to string, q *raft.AppendEntriesRequest) error {
			if to == follower && len(q.Entries) > 0 {
				<-sent
			}
			return nil
		})
		for range 3 {
			w.appendEmpty(old)
		}
		var paused atomic.Bool
		setHook(&hooks[old.id].read, func(index uint64) {
			if index == common+2 && !paused.Swap(true) {
				<-resumed
			}
		})
		close(sent)
		if synctest.Wait(); !paused.Load() {
			t.Fatal("the request to the follower was not paused")
		}

		next := w.leader(majority...)
		_, index := w.submit(next)
		w.link(next.id, true, old.id)
		w.caughtUp(index, old.id)
		close(resumed)
		synctest.Wait()

		ours, theirs := w.terms(follower), w.terms(next.id)
		if ours[common] == theirs[common] {
			t.Fatalf("the follower has no stale entry: its terms are %v", ours)
		}
		for at := int(common) + 1; at < len(ours); at++ {
			if ours[at] == theirs[at] {
				t.Fatalf("two logs match at index %d, but not before it: terms %v and %v", at+1, ours, theirs)
			}
		}
	})
}

// Raft reads the end of its log, waits out its backoff, and only then reads the commit index.
func TestRaft_AFollowerCommitsNothingBeyondTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, old, hooks := hookedWorld(t, ids...)
		others := w.others(old, ids...)
		common := uint64(len(w.terms(old.id)))
		applied, _ := old.Machine().Applied()
		w.isolate(old.id)
		w.appendEmpty(old)

		// The next leader's first entry takes long to write, and its calls to the old leader fail
		// until its backoff is 640 ms.
		written, delivered := make(chan struct{}), make(chan struct{})
		var writing, overtaken atomic.Bool
		var failures atomic.Int32
		for _, id := range others {
			setHook(&hooks[id].write, func(logs []*raft.Log) {
				if logs[0].Type == raft.LogNoop && !writing.Swap(true) {
					<-written
				}
			})
			setHook(&hooks[id].send, func(to string, q *raft.AppendEntriesRequest) error {
				switch {
				case to != old.id || q.PrevLogEntry == 0:
				case failures.Add(1) <= 8:
					return io.ErrUnexpectedEOF
				case len(q.Entries) > 0:
					<-delivered
				default:
					overtaken.Store(w.nodes[id].instance.Load().raft.CommitIndex() > common)
				}
				return nil
			})
		}
		w.until("a new leader writes its first entry", writing.Load)
		w.heal(old.id)
		w.until("eight calls have failed", func() bool { return failures.Load() == 8 })
		time.Sleep(200 * time.Millisecond)
		close(written)
		w.until("a request without entries follows a later commit", overtaken.Load)
		if now, _ := old.Machine().Applied(); now != applied {
			t.Errorf("the old leader has applied entry %d, which was never committed", now)
		}
		close(delivered)

		next := w.leader(others...)
		_, index := w.submit(next)
		w.caughtUp(index, ids...)
		w.sameHash(next, ids...)
	})
}

// leadAgain moves leadership away from a node and back to it.
func (w *world) leadAgain(leader *testNode, through string) {
	w.t.Helper()
	if err := leader.TransferLeadership(w.ctx, through); err != nil {
		w.t.Fatal(err)
	}
	if err := w.leader(through).TransferLeadership(w.ctx, leader.id); err != nil {
		w.t.Fatal(err)
	}
	w.leader(leader.id)
}

func TestRaft_AHeartbeatOfAnEarlierTermLosesNoFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, leader, hooks := hookedWorld(t, ids...)
		others := w.others(leader, ids...)
		var hangs atomic.Bool
		timedOut := make(chan struct{})
		setHook(&hooks[leader.id].send, func(to string, q *raft.AppendEntriesRequest) error {
			if to == others[0] && q.PrevLogEntry == 0 && !hangs.Swap(true) {
				<-timedOut
				return io.ErrUnexpectedEOF
			}
			return nil
		})
		w.until("a heartbeat hangs", hangs.Load)
		w.leadAgain(leader, others[1])
		close(timedOut)
		synctest.Wait()
		if err := leader.TransferLeadership(w.ctx, others[0]); err != nil {
			t.Error(err)
		}
	})
}

func TestRaft_AnEngineOfAnEarlierTermAnswersNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, leader, _ := hookedWorld(t, ids...)
		i := leader.instance.Load()
		log := termLog{i.log, i.raft.CurrentTerm()}
		if err := log.VerifyLeader(w.ctx); err != nil {
			t.Fatal(err)
		}
		w.leadAgain(leader, w.others(leader, ids...)[0])
		if err := log.VerifyLeader(w.ctx); !errors.Is(err, engine.ErrNotLeader) {
			t.Errorf("got %v, want ErrNotLeader", err)
		}
	})
}

func TestRaft_AFormerLeaderStartsNoElectionAndSendsNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, old, _ := hookedWorld(t, ids...)
		others, i := w.others(old, ids...), old.instance.Load()
		header, term := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, i.raft.CurrentTerm()
		if err := old.TransferLeadership(w.ctx, others[0]); err != nil {
			t.Fatal(err)
		}
		w.leader(others[0])
		id, at := raft.ServerID(others[1]), w.address(others[1])
		for call, err := range map[string]error{
			"TimeoutNow": i.transport.TimeoutNow(id, at, &raft.TimeoutNowRequest{RPCHeader: header}, new(raft.TimeoutNowResponse)),
			"InstallSnapshot": i.transport.InstallSnapshot(id, at, &raft.InstallSnapshotRequest{RPCHeader: header, Term: term},
				new(raft.InstallSnapshotResponse), strings.NewReader("")),
		} {
			if !errors.Is(err, raft.ErrLeadershipLost) {
				t.Errorf("%s: got %v, want ErrLeadershipLost", call, err)
			}
		}
	})
}

func TestRaft_TheStandInForASnapshotsLastEntryIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, leader, _ := hookedWorld(t, ids...)
		var entry raft.Log
		log := logstore.SnapshotLog{LogStore: raft.NewInmemStore(), Flushed: func() (index, term uint64) { return 7, 1 }}
		if err := log.GetLog(7, &entry); err != nil {
			t.Fatal(err)
		}
		i, to := leader.instance.Load(), w.others(leader, ids...)[0]
		request := &raft.AppendEntriesRequest{Term: i.raft.CurrentTerm(), Entries: []*raft.Log{&entry}}
		err := i.transport.AppendEntries(raft.ServerID(to), w.address(to), request, new(raft.AppendEntriesResponse))
		if !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("got %v, want ErrLogNotFound", err)
		}
	})
}

// The snapshot is either a late duplicate, or comes from a leader that missed the follower's
// acknowledgments.
func TestRaft_ARedundantSnapshotUndoesNoChangeOfMembers(t *testing.T) {
	for _, route := range []string{"late", "from the leader"} {
		t.Run(route, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ids := []string{"n1", "n2", "n3"}
				w, leader, hooks := hookedWorld(t, ids...)
				others, i := w.others(leader, ids...), leader.instance.Load()
				follower := w.nodes[others[0]].instance.Load()
				meta, state, err := i.snapshots.Open("state")
				if err != nil {
					t.Fatal(err)
				}
				defer state.Close()

				// The follower stores the change, and does not learn that it is committed. Raft sends a
				// change before it adopts it, so the demoted node could commit it in the follower's place.
				setHook(&hooks[leader.id].send, func(to string, q *raft.AppendEntriesRequest) error {
					if to == others[1] && len(q.Entries) > 0 {
						return errors.New("unreachable")
					}
					if to == others[0] && q.LeaderCommitIndex > meta.Index {
						q.LeaderCommitIndex = meta.Index
					}
					return nil
				})
				if err := i.raft.DemoteVoter(raft.ServerID(others[1]), 0, 0).Error(); err != nil {
					t.Fatal(err)
				}

				through := i.transport
				if route == "late" {
					through = i.transport.(*serialTransport).Transport
					if meta.Size, err = state.(*replica.Outgoing).Start(); err != nil {
						t.Fatal(err)
					}
				}
				request := &raft.InstallSnapshotRequest{
					ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.id), Addr: []byte(w.address(leader.id)),
					SnapshotVersion: meta.Version, Term: i.raft.CurrentTerm(), LastLogIndex: meta.Index, LastLogTerm: meta.Term,
					Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex, Size: meta.Size,
				}
				var response raft.InstallSnapshotResponse
				err = through.InstallSnapshot(raft.ServerID(others[0]), w.address(others[0]), request, &response, state)
				switch {
				case route == "late" && (err == nil || !strings.Contains(err.Error(), "older than this node's membership")):
					t.Errorf("got %v, want a rejection for the membership", err)
				case route != "late" && (err != nil || !response.Success):
					t.Errorf("the leader would repeat the snapshot: success %v, error %v", response.Success, err)
				}
				if voters := follower.otherVoters(); voters != 1 {
					t.Errorf("the follower counts %d other voters, want 1", voters)
				}
			})
		})
	}
}

func TestTransfer_ATargetThatHangsDoesNotStopTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, leader, hooks := hookedWorld(t, ids...)
		hung, cancel := context.WithCancel(w.ctx)
		defer cancel()
		setHook(&hooks[leader.id].timeoutNow, func() { <-hung.Done() })
		refused(t, leader.TransferLeadership(w.ctx, ""), fsm.CodeConflict, "remains the leader")
		w.submit(w.leader(leader.id))
		if codes := w.exits(leader.id); len(codes) > 0 {
			t.Errorf("the leader has exited with %v", codes)
		}
	})
}

func TestTransfer_ReportsItsOutcomeOnASlowDisk(t *testing.T) {
	for _, slow := range []string{"leader", "target"} {
		t.Run(slow, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ids := []string{"n1", "n2", "n3"}
				w, leader, hooks := hookedWorld(t, ids...)
				target := w.others(leader, ids...)[0]
				disk := hooks[map[string]string{"leader": leader.id, "target": target}[slow]]
				setHook(&disk.vote, func() { time.Sleep(600 * time.Millisecond) })
				err := leader.TransferLeadership(w.ctx, target)
				time.Sleep(5 * time.Second) // the slow disk delays the end of the old engine too
				if now := w.leader(ids...); (err == nil) != (now != leader) || (slow == "leader" && now.id != target) {
					t.Errorf("the transfer from %s to %s reports %v, and %s leads", leader.id, target, err, now.id)
				}
			})
		})
	}
}

func TestRaft_AFollowerWithinTheLogGetsEntriesInsteadOfASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, leader, hooks := hookedWorld(t, ids...)
		late, i := w.others(leader, ids...)[0], leader.instance.Load()
		setHook(&hooks[leader.id].send, func(to string, q *raft.AppendEntriesRequest) error {
			if to == late && q.LeaderCommitIndex > 0 { // only Raft's own requests have one
				return io.ErrClosedPipe
			}
			return nil
		})
		for range 2*entriesPerRequest + 1 {
			if err := i.raft.Barrier(0).Error(); err != nil {
				t.Fatal(err)
			}
		}
		term, last := i.raft.CurrentTerm(), i.raft.LastIndex()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.id), Addr: []byte(w.address(leader.id))}
		var response raft.InstallSnapshotResponse
		err := i.transport.InstallSnapshot(raft.ServerID(late), w.address(late),
			&raft.InstallSnapshotRequest{RPCHeader: header, Term: term, LastLogIndex: last, LastLogTerm: term}, &response, nil)
		if got := w.nodes[late].instance.Load().raft.LastIndex(); err != nil || !response.Success || got != last {
			t.Errorf("%v, %+v; the follower has %d of %d entries", err, response, got, last)
		}
	})
}
