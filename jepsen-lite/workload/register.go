package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

// The register workload checks linearizability. It treats API objects as registers, and calls each
// node directly, without the client's retries, to test the guarantees of a single call. There are
// two kinds of register:
//
//   - A job that no worker runs has conditional updates. Cancel changes RUNNING to CANCELED and
//     stores the reason. Retry changes CANCELED to RUNNING, and is rejected for a running job.
//   - A queue's aging setting is a plain read-write register.
//
// Roaming clients call any node, with a short timeout. Pinned clients read from one node, rarely
// and with a long timeout. While that node is paused or partitioned their reads pile up, and a new
// leader's writes may make the replies stale.
const (
	jobSlots, queueSlots = 12, 4
	// maxKeyOps limits the operations on one key, because the linearizability search is exponential
	// in the number of concurrent operations.
	maxKeyOps     = 180
	roamTimeout   = 1500 * time.Millisecond
	roamPause     = 60 * time.Millisecond // maximum pause between two operations
	pinnedClients = 6                     // per node
	pinnedTimeout = 8 * time.Second
	pinnedPause   = 3 * time.Second
)

func init() {
	register(Workload{
		Name:   "register",
		About:  "clients create, cancel, retry and read jobs that nobody runs, and set and read queues, each on every node: registers that have to be linearizable",
		Units:  func(string) []sdk.Registrable { return []sdk.Registrable{echoTask} },
		Run:    runRegister,
		Settle: settleRegister,
		Check:  checkRegister,
	})
}

// slot holds one key at a time.
type slot struct {
	number int

	mu   sync.Mutex
	key  string
	ops  int
	made bool // its creation was acknowledged
	r    *rand.Rand
}

func (s *slot) isJob() bool { return s.number < jobSlots }

// take returns the slot's key and counts an operation on it. After maxKeyOps it starts a new key.
func (s *slot) take() (key string, made bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ops == maxKeyOps || s.key == "" {
		s.ops, s.made = 0, false
		if s.key = sdk.NewJobID(); !s.isJob() {
			s.key = fmt.Sprintf("%s%d-%08x", queuePrefix, s.number, s.r.Uint32())
		}
	}
	s.ops++
	return s.key, s.made
}

func (s *slot) created(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.made = s.made || s.key == key
}

func runRegister(ctx context.Context, l *Load) error {
	slots := make([]*slot, jobSlots+queueSlots)
	for i := range slots {
		slots[i] = &slot{number: i, r: rand.New(rand.NewPCG(l.Seed, uint64(1000+i)))}
	}
	var clients sync.WaitGroup
	for c := range l.Clients {
		clients.Go(func() {
			a := &registerClient{l: l, name: "c" + strconv.Itoa(c), number: c, slots: slots, r: rand.New(rand.NewPCG(l.Seed, uint64(c)))}
			for wait.UpTo(ctx, roamPause) {
				a.roam(ctx)
			}
		})
	}
	for i := range pinnedClients * len(l.Site.Nodes) {
		clients.Go(func() {
			node := i % len(l.Site.Nodes)
			name := fmt.Sprintf("%s-%d", l.Site.Nodes[node].ID, i/len(l.Site.Nodes))
			a := &registerClient{l: l, name: name, slots: slots, r: rand.New(rand.NewPCG(l.Seed, uint64(100+i)))}
			for wait.UpTo(ctx, pinnedPause) {
				a.readPinned(ctx, node)
			}
		})
	}
	clients.Wait()
	return nil
}

// registerClient is one client of the register workload.
type registerClient struct {
	l      *Load
	name   string
	number int
	slots  []*slot
	r      *rand.Rand
	tokens int
}

// pick chooses a slot. Half of the time it is the current hot slot of all clients, so that their
// calls overlap.
func (a *registerClient) pick() *slot {
	if a.r.IntN(2) == 0 {
		return a.slots[int(a.l.History.Now()/(200*time.Millisecond))%len(a.slots)]
	}
	return a.slots[a.r.IntN(len(a.slots))]
}

// roam sends a random operation to a random node.
func (a *registerClient) roam(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roamTimeout)
	defer cancel()
	s := a.pick()
	key, made := s.take()
	kind := opRead
	switch n := a.r.IntN(10); {
	case s.isJob() && !made:
		kind = []string{opCreate, opCreate, opRead, opCancel, opRetry}[n/2]
	case s.isJob() && n < 2:
		kind = opCancel
	case s.isJob() && n < 4:
		kind = opRetry
	case n < 4:
		kind = opWrite
	case n < 6:
		kind = opStale
	}
	if a.ask(ctx, kind, a.r.IntN(len(a.l.Site.Nodes)), key) == nil && kind == opCreate {
		s.created(key)
	}
}

// readPinned reads from the given node.
func (a *registerClient) readPinned(ctx context.Context, node int) {
	ctx, cancel := context.WithTimeout(ctx, pinnedTimeout)
	defer cancel()
	kind := opRead
	if a.r.IntN(3) == 0 {
		kind = opStale
	}
	key, _ := a.pick().take()
	_ = a.ask(ctx, kind, node, key)
}

// ask sends one operation to a node. A cancel or write carries a unique token that identifies its
// effect.
func (a *registerClient) ask(ctx context.Context, kind string, node int, key string) error {
	n := a.l.Site.Nodes[node]
	op := history.Op{Client: a.name, Kind: kind, Key: key, Node: n.ID}
	if kind == opCancel || kind == opWrite {
		a.tokens++
		op.Value = strconv.Itoa((a.number+1)*1_000_000 + a.tokens)
	}
	_, err := a.l.Ask(op, func(op *history.Op) error { return callAt(ctx, a.l.Client, n.API, op) })
	return err
}

// settleRegister makes every kind of operation succeed once more on every node.
func settleRegister(ctx context.Context, l *Load) error {
	for i, n := range l.Site.Nodes {
		a := &registerClient{l: l, name: "settle", number: 1000 + i}
		job, queue := sdk.NewJobID(), queuePrefix+"settle-"+n.ID
		for _, op := range [][2]string{{opCreate, job}, {opCancel, job}, {opRetry, job}, {opRead, job}, {opWrite, queue}, {opRead, queue}, {opStale, queue}} {
			if err := a.retryCall(ctx, op[0], i, op[1]); err != nil {
				return fmt.Errorf("%s on node %s after healing: %w", op[0], n.ID, err)
			}
		}
	}
	return nil
}

// retryCall repeats an operation until it succeeds, and records each try separately. NOT_ENDED
// counts as success: an earlier job retry took effect, but its reply was lost.
func (a *registerClient) retryCall(ctx context.Context, kind string, node int, key string) error {
	for {
		err := a.ask(ctx, kind, node, key)
		if err == nil || codeOf(err) == notEnded {
			return nil
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return errors.Join(err, ctx.Err())
		}
	}
}
