package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The stream workload tests the two ways to follow a job: its status stream (WatchJob), which
// coalesces rapid changes, and its task log (ListLogs), which is read with a cursor. Clients read
// both for each job, disconnect, and continue at another node.

// sayLines is the number of lines that each attempt logs. All lines of a job are distinct.
const sayLines = 4

var sayTask = sdk.NewTask("chaos.say", func(ctx context.Context, in string) (string, error) {
	log, fence := sdk.Log(ctx), sdk.Fence(ctx)
	for i := range sayLines {
		log.Info(fmt.Sprintf("%d %d", fence, i))
		if !wait.UpTo(ctx, 100*time.Millisecond) {
			return "", context.Cause(ctx)
		}
	}
	if rand.IntN(8) == 0 {
		return "", errors.New("injected failure")
	}
	return in, nil
}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1000, First: 20 * time.Millisecond, Cap: 200 * time.Millisecond, CrashLimit: 1000}))

var sayChain = sdk.NewWorkflow("chaos.say.chain", func(in sdk.Ref[string]) sdk.Ref[string] {
	return sdk.Then(sdk.Then(sdk.Then(in, sayTask), sayTask), sayTask)
})

func init() {
	register(Workload{
		Name:   "stream",
		About:  "fast and slow readers watch job status and follow job logs, and reconnect to other nodes",
		Units:  func(string) []sdk.Registrable { return []sdk.Registrable{sayTask} },
		Run:    runStream,
		Settle: settleStream,
		Check:  checkStream,
	})
}

const (
	opFollow = "follow" // one page of a log
	opWatch  = "watch"  // one status of a stream
)

func runStream(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		readJob(ctx, l, client, key, r.Uint64())
	})
	return nil
}

// streamTimeout limits how long readers follow a job during the faults.
const streamTimeout = 2 * opTimeout

// readJob submits a job, watches and follows it.
func readJob(ctx context.Context, l *Load, client, key string, seed uint64) {
	call, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	var id string
	_, err := l.Do(client, "submit", key, "", func() (string, error) {
		job, err := sayChain.Submit(call, l.Client, key, sdk.JobKey(key))
		if err != nil {
			return "", err
		}
		id = job.ID()
		return id, nil
	})
	if err != nil {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { newReader(l, client+"-follow", id, seed).follow(call) })
	both.Go(func() { newReader(l, client+"-watch", id, seed+1).watch(call) })
	both.Wait()
}

func newReader(l *Load, name, job string, seed uint64) *reader {
	return &reader{l: l, name: name, job: job, r: rand.New(rand.NewPCG(seed, 3))}
}

// reader reads one stream of one job.
type reader struct {
	l         *Load
	name, job string
	r         *rand.Rand
	node      int
	hurried   bool   // it pauses only after an error
	next      uint64 // log cursor
	over      bool   // the stream has come to its end
}

// target returns the address and ID of the reader's current node.
func (d *reader) target() (address, id string) {
	n := d.l.Site.Nodes[d.node%len(d.l.Site.Nodes)]
	return n.API, n.ID
}

// slow imitates a slow reader. It pauses after a third of the reads, and after every error.
func (d *reader) slow(ctx context.Context, err error) {
	if err != nil || (!d.hurried && d.r.IntN(3) == 0) {
		wait.UpTo(ctx, 300*time.Millisecond)
	}
}

// page is one reply of ListLogs.
type page struct {
	After uint64   `json:"after"`
	Next  uint64   `json:"next"`
	More  bool     `json:"more"`
	Ended bool     `json:"ended"`
	Lines []string `json:"lines"`
}

// follow reads a job's log until the job has finished, with each page from a random node.
func (d *reader) follow(ctx context.Context) {
	for !d.over && ctx.Err() == nil {
		d.node = d.r.IntN(len(d.l.Site.Nodes))
		address, id := d.target()
		size := uint32(1 + d.r.IntN(3))
		_, err := d.l.Ask(history.Op{Client: d.name, Kind: opFollow, Key: d.job, Node: id}, func(op *history.Op) error {
			call, cancel := context.WithTimeout(ctx, roamTimeout)
			defer cancel()
			api, err := d.l.Client.At(address)
			if err != nil {
				return err
			}
			res, err := api.ListLogs(call, &apiv1.ListLogsRequest{Id: d.job, After: d.next, PageSize: size, WaitMs: 300})
			if err != nil {
				return err
			}
			p := page{After: d.next, Next: res.GetNext(), More: res.GetMore(), Ended: res.GetEnded()}
			for _, e := range res.GetEntries() {
				p.Lines = append(p.Lines, e.GetLine().GetText())
			}
			text, err := json.Marshal(p)
			op.Index, op.Answer = res.GetIndex(), string(text)
			d.next, d.over = p.Next, p.Ended && !p.More
			return err
		})
		d.slow(ctx, err)
	}
}

// watch follows a job's status until the job has finished. It moves to the next node whenever a
// stream fails or times out.
func (d *reader) watch(ctx context.Context) {
	for !d.over && ctx.Err() == nil {
		err := d.stream(ctx)
		d.node++
		d.slow(ctx, err)
	}
}

func (d *reader) stream(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(d.r.Int64N(int64(4*time.Second))))
	defer cancel()
	address, id := d.target()
	api, err := d.l.Client.At(address)
	if err != nil {
		return err
	}
	stream, err := api.WatchJob(ctx, &apiv1.WatchJobRequest{Id: d.job, IntervalMs: 50})
	if err != nil {
		return err
	}
	defer stream.Close()
	for number := 0; ; number++ {
		begin := d.l.History.Now()
		if !stream.Receive() {
			return stream.Err() // usually because the node is not the leader
		}
		status := stream.Msg().GetJob()
		// Value is the position of the status in its stream.
		d.l.History.Add(history.Op{
			Client: d.name, Kind: opWatch, Key: d.job, Value: strconv.Itoa(number), Node: id, Begin: begin, End: d.l.History.Now(), Outcome: history.OK,
			Index: stream.Msg().GetIndex(), Answer: statusText(status),
		})
		d.over = sdk.StateOf(status).Ended()
		if d.over {
			return nil
		}
		d.slow(ctx, nil)
	}
}

// settleStream follows and watches every job once more, from the beginning to the end.
func settleStream(ctx context.Context, l *Load) error {
	return awaitAll(l, func(id string) error {
		for _, kind := range []string{opFollow, opWatch} {
			d := newReader(l, "settle-"+kind, id, l.Seed)
			d.hurried = true
			read := d.follow
			if kind == opWatch {
				read = d.watch
			}
			read(ctx)
			if !d.over {
				return fmt.Errorf("%s did not finish: %w", kind, ctx.Err())
			}
		}
		return nil
	})
}
