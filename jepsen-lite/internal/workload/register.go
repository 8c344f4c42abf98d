package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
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
		Name: "register",
		About: "clients change and read jobs and queue settings through every node; " +
			"the history must be linearizable",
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
		s.key = sdk.NewJobID()
		if !s.isJob() {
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
				return fmt.Errorf("%s on node %s after the faults were healed: %w", op[0], n.ID, err)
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

// These are the operations of the register workload.
const (
	opCreate = "create"
	opCancel = "cancel"
	opRetry  = "retry"
	opWrite  = "write"
	opRead   = "read"       // linearizable
	opStale  = "stale-read" // from the node's own state
)

// These are register values. A canceled job's value is "CANCELED:" plus the canceler's token, and a
// queue's is the token that was written. "" stands for an unknown reply.
const (
	absent   = "absent"
	running  = "RUNNING"
	canceled = "CANCELED"
)

// These replies reveal something about a register's value.
const (
	created  = "created"
	existing = "existing"
	notFound = "NOT_FOUND"
	notEnded = "NOT_ENDED"
)

// queuePrefix starts the key of a queue register. A job register's key is the job's ID.
const queuePrefix = "queue/"

func isQueue(key string) bool { return strings.HasPrefix(key, queuePrefix) }

func queueOf(key string) *apiv1.QueueName {
	return &apiv1.QueueName{Namespace: "default", Queue: strings.TrimPrefix(key, queuePrefix)}
}

// parkedGraph has one task in a queue that no worker serves, so its job never finishes.
var parkedGraph = func() []byte {
	b := dag.NewBuilder(evidence.Parked)
	b.Output(b.Task("parked", dag.Step{Task: "chaos.parked", Input: dag.Input(), Options: dag.Options{Queue: "parked"}}))
	g, err := b.Build()
	if err != nil {
		panic(err) // the graph is a constant
	}
	return dag.Encode(g)
}()

// callAt sends an operation to one node, without retries, and stores the reply in op.
func callAt(ctx context.Context, c *sdk.Client, address string, op *history.Op) error {
	api, err := c.At(address)
	if err != nil {
		return err
	}
	switch {
	case op.Kind == opRead || op.Kind == opStale:
		err = readAt(ctx, api, op)
		op.Answer = cmp.Or(op.Answer, codeOf(err))
		if op.Answer == notFound {
			op.Answer, err = absent, nil // absence is a valid value
		}
		return err
	case op.Kind == opCreate:
		return createAt(ctx, api, op)
	case op.Kind == opWrite:
		ms, err := strconv.ParseInt(op.Value, 10, 64)
		if err != nil {
			return err
		}
		res, err := api.SetQueue(ctx, &apiv1.SetQueueRequest{Name: queueOf(op.Key), Settings: &apiv1.QueueSettings{AgeingMs: &ms}})
		if err == nil {
			op.Index, op.Answer = res.GetIndex(), op.Value
		}
		return err
	case op.Kind == opCancel:
		res, err := api.CancelJob(ctx, &apiv1.CancelJobRequest{Id: op.Key, Reason: op.Value})
		if err == nil {
			op.Index, op.Answer = res.GetIndex(), res.GetState()
		}
		op.Answer = cmp.Or(op.Answer, codeOf(err))
		return err
	}
	res, err := api.RetryJob(ctx, &apiv1.RetryJobRequest{Id: op.Key})
	if err == nil {
		op.Index, op.Answer = res.GetIndex(), res.GetState()
	}
	op.Answer = cmp.Or(op.Answer, codeOf(err))
	return err
}

func createAt(ctx context.Context, api apiv1connect.FanfoldClient, op *history.Op) error {
	res, err := api.SubmitJobs(ctx, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{{
		Id: op.Key, Graph: parkedGraph, Input: &apiv1.Value{Inline: []byte("null")}, RetainMs: retainMS,
	}}})
	if err != nil {
		return err
	}
	made := res.GetResults()[0]
	if refused := made.GetError(); refused != nil {
		return &sdk.APIError{Code: refused.GetCode(), Message: refused.GetMessage()}
	}
	op.Index, op.Answer = res.GetIndex(), created
	if made.GetExisting() {
		op.Answer = existing
	}
	return nil
}

// retainMS keeps finished jobs until the end of the run, even if clocks jump.
const retainMS = 30 * 24 * 3_600_000

func readAt(ctx context.Context, api apiv1connect.FanfoldClient, op *history.Op) error {
	consistency := apiv1.Consistency_CONSISTENCY_LINEARIZABLE
	if op.Kind == opStale {
		consistency = apiv1.Consistency_CONSISTENCY_STALE
	}
	if isQueue(op.Key) {
		res, err := api.GetQueue(ctx, &apiv1.GetQueueRequest{Name: queueOf(op.Key), Consistency: consistency})
		if err == nil {
			op.Index, op.Answer = res.GetIndex(), strconv.FormatInt(res.GetQueue().GetSettings().GetAgeingMs(), 10)
		}
		return err
	}
	res, err := api.GetJob(ctx, &apiv1.GetJobRequest{Id: op.Key, Consistency: consistency})
	if err == nil {
		op.Index, op.Answer = res.GetIndex(), res.GetJob().GetState()
		if op.Answer == canceled {
			op.Answer += ":" + res.GetJob().GetCancelReason()
		}
	}
	return err
}
