// Package committedlog reads and replays the committed Raft log of a stopped cluster. It
// merges the logs of all nodes, applies them to an empty state machine, and records each entry's
// result. Most checkers are a single pass over these entries.
package committedlog

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/logarchive"
)

// Node locates a stopped node's log. Applied is the last applied index that the node reported.
type Node struct {
	ID, Data string
	// Archive is the directory of its compacted entries (see package logarchive).
	Archive string
	// Walk, if set, visits an in-memory log, and Data and Archive are ignored.
	Walk    func(visit func(cluster.LogRecord) error) error
	Applied uint64
	// Left is set if the node has left the cluster. Its entries after Applied may be uncommitted.
	Left bool
}

// Ahead returns the entry's wall time minus its elapsed time, in ms.
func (e *Entry) Ahead() int64 {
	if e.WallMS == 0 {
		return 0
	}
	return e.WallMS - e.NowMS
}

// Entry is a committed log entry and its result.
type Entry struct {
	Index, Term uint64
	NowMS       int64            // elapsed time
	WallMS      int64            // wall time; 0 if equal to NowMS
	AppendedAt  time.Time        // by the leader's clock; zero if unknown
	Commands    []*fsmpb.Command // nil for Raft's internal entries
	Result      *fsm.Result      // nil for Raft's internal entries
	// Members lists the Raft server IDs in a configuration entry, and is nil for other entries.
	// Voters is the subset that votes.
	Members, Voters []string
}

// Ledger is the committed log of a run, and the state it leads to.
type Ledger struct {
	Entries []Entry
	// Disagreements say where the logs of two nodes differ below the last committed index.
	Disagreements []string
	// Damaged holds the results of ReadDamaged.
	Damaged []Damaged
	// Hashes holds the replay's state hash at each HashState command, by index.
	Hashes map[uint64]string
	// Bug is the state machine's panic message, if any. Entries then stops before the failing
	// entry.
	Bug string
	// Machine is the state after the last entry, in memory.
	Machine *fsm.Machine

	whole map[uint64]cluster.LogRecord
}

// Read reads the logs of all nodes, compares them, and replays them into an empty state machine. It
// stops at the highest index that any node applied, because later entries may be uncommitted.
func Read(ctx context.Context, nodes []Node, checkInvariants bool) (*Ledger, error) {
	var committed uint64
	for _, n := range nodes {
		committed = max(committed, n.Applied)
	}
	l := &Ledger{Hashes: map[uint64]string{}}
	sums := make([]map[uint64][32]byte, len(nodes))
	whole := map[uint64]cluster.LogRecord{}
	for i, n := range nodes {
		sums[i] = map[uint64][32]byte{}
		until := committed
		if n.Left {
			until = n.Applied
		}
		note := func(e cluster.LogRecord) error {
			if e.Index > until {
				return nil
			}
			sum := sumOf(e)
			if was, twice := sums[i][e.Index]; twice && was != sum {
				l.disagree("index %d: node %s archived one entry, but has a different one in its log", e.Index, n.ID)
			}
			sums[i][e.Index] = sum
			if _, known := whole[e.Index]; !known {
				whole[e.Index] = e
			}
			return nil
		}
		walk := n.Walk
		if walk == nil {
			walk = func(visit func(cluster.LogRecord) error) error {
				return errors.Join(logarchive.Walk(n.Archive, visit), cluster.WalkLog(ctx, n.Data, visit))
			}
		}
		if err := walk(note); err != nil {
			return nil, fmt.Errorf("read the log of node %s: %w", n.ID, err)
		}
	}
	l.compare(nodes, sums, committed)
	l.whole = whole
	for index := uint64(1); index <= committed; index++ {
		if _, ok := whole[index]; !ok {
			return l, fmt.Errorf("no node has log entry %d, although %d entries are committed", index, committed)
		}
	}
	return l, l.replay(ctx, whole, committed, checkInvariants)
}

func sumOf(e cluster.LogRecord) [32]byte {
	h := sha256.New()
	fmt.Fprintf(h, "%d %t %t ", e.Term, e.Command, e.Configuration)
	h.Write(e.Data)
	return [32]byte(h.Sum(nil))
}

// maxDisagreements limits the report. Usually the first one explains the rest.
const maxDisagreements = 20

func (l *Ledger) disagree(format string, args ...any) {
	if len(l.Disagreements) < maxDisagreements {
		l.Disagreements = append(l.Disagreements, fmt.Sprintf(format, args...))
	}
}

func (l *Ledger) compare(nodes []Node, sums []map[uint64][32]byte, committed uint64) {
	for index := uint64(1); index <= committed; index++ {
		first := -1
		for i := range nodes {
			sum, ok := sums[i][index]
			switch {
			case !ok:
			case first < 0:
				first = i
			case sum != sums[first][index]:
				l.disagree("index %d: nodes %s and %s have different entries", index, nodes[first].ID, nodes[i].ID)
			}
		}
	}
}

func (l *Ledger) replay(ctx context.Context, whole map[uint64]cluster.LogRecord, committed uint64, checkInvariants bool) error {
	m, err := fsm.Open(vfs.NewMem(), "ledger", fsm.Options{
		Logger:          slog.New(slog.DiscardHandler),
		CheckInvariants: checkInvariants,
		CacheBytes:      16 << 20, // small, because the store is in memory anyway
		OnHash:          func(h fsm.HashResult) { l.Hashes[h.Index] = h.Hash },
		OnIncident:      func(i fsm.Incident) { l.Bug = i.String() }, // nodes survive an incident, but the run fails
	})
	if err != nil {
		return err
	}
	l.Machine = m
	for index := uint64(1); index <= committed; index++ {
		e := whole[index]
		entry := Entry{Index: e.Index, Term: e.Term, AppendedAt: e.AppendedAt}
		if e.Command {
			decoded, err := fsm.DecodeEntry(e.Data)
			if err != nil {
				return fmt.Errorf("replay of the log: entry %d: %w", index, err)
			}
			entry.NowMS = decoded.NowMs
			entry.WallMS = decoded.WallMs
			entry.Commands = decoded.Commands
		}
		if e.Configuration {
			entry.Members, entry.Voters = members(e.Data)
		}
		entry.Result, err = l.apply(e)
		switch {
		case l.Bug != "":
			return nil
		case err != nil:
			return errors.Join(errors.New("replay of the log"), err)
		}
		entry.splitBatches()
		l.Entries = append(l.Entries, entry)
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// splitBatches expands the batched grants and reports of map items, so that each task has its own
// grant, command and answer.
func (e *Entry) splitBatches() {
	if e.Result == nil {
		return
	}
	e.Result.Grants = fsm.EachGrant(e.Result.Grants)
	var cmds []*fsmpb.Command
	var answers []fsm.Answer
	for i, c := range e.Commands {
		each := fsm.EachReport(e.Commands[i : i+1])
		if c.GetCompleteItems() != nil && cmds == nil {
			cmds, answers = slices.Clone(e.Commands[:i]), slices.Clone(e.Result.Answers[:i])
		}
		if cmds != nil {
			cmds, answers = append(cmds, each...), append(answers, slices.Repeat(e.Result.Answers[i:i+1], len(each))...)
		}
	}
	if cmds != nil {
		e.Commands, e.Result.Answers = cmds, answers
	}
}

// apply applies an entry, and records a panic in l.Bug.
func (l *Ledger) apply(e cluster.LogRecord) (*fsm.Result, error) {
	defer func() {
		if bug := recover(); bug != nil {
			l.Bug = fmt.Sprintf("index %d: %v", e.Index, bug)
		}
	}()
	return e.Apply(l.Machine)
}

func members(configuration []byte) (all, voters []string) {
	all = []string{} // non-nil marks a configuration entry
	for _, s := range raft.DecodeConfiguration(configuration).Servers {
		all = append(all, string(s.ID))
		if s.Suffrage == raft.Voter {
			voters = append(voters, string(s.ID))
		}
	}
	return all, voters
}

// Close frees the machine.
func (l *Ledger) Close() error {
	if l.Machine == nil {
		return nil
	}
	return l.Machine.Close()
}
