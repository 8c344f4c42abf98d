package sdk

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/viewmux"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// JobFilter selects jobs for [Client.List]. An empty field matches everything.
type JobFilter struct {
	// State is a job state, or an activity such as [Pending] or [Retrying]. With Queue or Task, only
	// the steps that match them count for the activity.
	State    State
	Workflow string
	// Queue and Task select the jobs that have such a step, and Partition those with this fairness key.
	Queue, Task, Partition string
	// Since and Until select the jobs that were created at or after Since, and before Until.
	Since, Until time.Time
	// Scheduled selects the jobs that are waiting for their start time. Their State is Running.
	Scheduled bool
	// Text is a case-insensitive search of a job's ID, key, headers, schedule, batch, names and
	// errors, and of the first 128 bytes of its input unless a codec has encoded it. It also finds
	// parts of words, so select a customer's jobs with WhereInput or Where.
	Text string
	// Where selects the jobs that have these attributes; see [Attributes] and [SetAttributes]. It
	// is a pointer so that JobFilter is comparable.
	Where *Having
	// PartOf selects the child jobs ([ThenJob], [EachJob], [Expand]) of the job with this ID.
	PartOf string
	// WhereInput selects the jobs whose input has exactly these values. A key is a path from the
	// root of the input's JSON, such as "customer.email", or "." for the input itself. A list matches
	// if any element does, and "4711" matches a number or a string. An empty value is an error. If
	// some inputs cannot be searched, the list ends with an [*UnsearchedError].
	WhereInput *Having
}

// Having is a set of search attributes, or of fields of the input, that a job must have.
type Having map[string]string

// UnsearchedError ends a list that may be incomplete, because JobFilter.WhereInput could not be
// tested for some jobs: a [Codec] has encoded their input, or it is larger than 256 KiB. All jobs
// that are known to match come before it. To find such jobs, give them [Attributes].
type UnsearchedError struct {
	Jobs    int    // how many match the filter's other conditions
	Example string // the ID of one of them
}

func (e *UnsearchedError) Error() string {
	return fmt.Sprintf("sdk: list jobs: all other matches were listed, but %d inputs are encoded or too large to "+
		"search, such as that of job %s; if they belong to another workflow, set JobFilter.Workflow", e.Jobs, e.Example)
}

// List yields jobs, newest first, fetching them page by page. It may miss jobs that are submitted
// meanwhile, but yields none twice.
func (c *Client) List(ctx context.Context, f JobFilter) iter.Seq2[*JobStatus, error] {
	return func(yield func(*JobStatus, error) bool) {
		var unsearched UnsearchedError
		page := func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*JobStatus, string, error) {
			res, err := api.ListJobs(ctx, f.request(c.cfg.Namespace, token))
			if err != nil {
				return nil, "", err
			}
			unsearched.Jobs += int(res.GetUnsearched())
			unsearched.Example = cmp.Or(unsearched.Example, res.GetUnsearchedJob())
			return res.Jobs, res.NextPageToken, nil
		}
		for job, err := range pages(ctx, c, "list jobs", page) {
			if !yield(job, err) || err != nil {
				return
			}
		}
		if unsearched.Jobs > 0 {
			yield(nil, &unsearched)
		}
	}
}

func (f JobFilter) request(namespace, pageToken string) *apiv1.ListJobsRequest {
	q := &apiv1.ListJobsRequest{
		Namespace: namespace, State: string(f.State), Workflow: f.Workflow, Scheduled: f.Scheduled,
		Text: f.Text, PartOf: f.PartOf, PageToken: pageToken,
		Queue: f.Queue, Task: f.Task, Partition: f.Partition, AllowPartial: true,
	}
	if f.Where != nil {
		q.Where = *f.Where
	}
	if f.WhereInput != nil {
		q.WhereInput = *f.WhereInput
	}
	if !f.Since.IsZero() || !f.Until.IsZero() {
		q.Time = &apiv1.JobTime{SinceMs: max(0, f.Since.UnixMilli())}
		if !f.Until.IsZero() {
			q.Time.UntilMs = max(1, f.Until.UnixMilli())
		}
	}
	return q
}

// KnownJobs lists the jobs that exist, with their namespace and cluster.
type KnownJobs = apiv1.KnownJobsResponse

// KnownJobs reports which of up to 1,000 jobs exist in the client's namespace, finished or not. The
// read is linearizable, and a worker's token permits it. Nodes that predate this call cause an
// error that matches errors.ErrUnsupported.
func (c *Client) KnownJobs(ctx context.Context, ids ...string) (known *KnownJobs, err error) {
	return c.knownJobs(ctx, &apiv1.KnownJobsRequest{Namespace: c.cfg.Namespace, Ids: ids})
}

func (c *Client) knownJobs(ctx context.Context, q *apiv1.KnownJobsRequest) (known *KnownJobs, err error) {
	known, err = c.unary(ctx, readCall, rpc.KnownJobs, q)
	if err != nil {
		return nil, fmt.Errorf("sdk: known jobs: %w", err)
	}
	return known, nil
}

// Explanation says why a task has not finished.
type Explanation = apiv1.ExplainTaskResponse

// ExplainOption selects what [Client.Explain] describes. The default is the job's most relevant
// step.
type ExplainOption func(*apiv1.ExplainTaskRequest)

// OfStep selects a step. An Each or a Fold is explained as a whole.
func OfStep(name string) ExplainOption {
	return func(q *apiv1.ExplainTaskRequest) { q.Step = name }
}

// OfItem selects one item of an Each.
func OfItem(step string, shard uint64) ExplainOption {
	return func(q *apiv1.ExplainTaskRequest) { q.Step, q.Shard = step, &shard }
}

// Explain diagnoses a stuck job. It reports what a task is waiting for: a pause, a due time, a
// unique key, a dependency, a limit (with its position), a worker or a free slot; or where and
// since when it is running. If the cluster has no leader, one node responds from its own state,
// with Stale set and NO_QUORUM as the first reason.
func (c *Client) Explain(ctx context.Context, id string, opts ...ExplainOption) (*Explanation, error) {
	q := &apiv1.ExplainTaskRequest{Id: id, Namespace: c.cfg.Namespace}
	for _, o := range opts {
		o(q)
	}
	e, err := c.unary(ctx, readCall, rpc.ExplainTask, q)
	if err != nil {
		return nil, fmt.Errorf("sdk: explain job %s: %w", id, err)
	}
	return e, nil
}

// Attempt is one attempt of a task, as the API reports it.
type Attempt = apiv1.Attempt

// AttemptFilter selects attempts of one job. An empty field matches everything.
type AttemptFilter struct {
	Step  string
	Shard *uint64 // within Step: one item of an Each or one node of a Fold
	// EarlierRuns adds the attempts of the last 50 runs that have continued as new ([Again]).
	// Attempt.Run tells them apart.
	EarlierRuns bool
}

// Attempts yields a job's attempt history, ordered by run, step, shard and time. For each task the
// cluster keeps the first attempt, the last 31 unsuccessful ones and the successful one. A running
// attempt has no end time.
func (c *Client) Attempts(ctx context.Context, id string, f AttemptFilter) iter.Seq2[*Attempt, error] {
	return pages(ctx, c, "attempts of job "+id,
		func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*Attempt, string, error) {
			res, err := api.ListAttempts(ctx, &apiv1.ListAttemptsRequest{
				Id: id, Namespace: c.cfg.Namespace, Step: f.Step, Shard: f.Shard, EarlierRuns: f.EarlierRuns, PageToken: token})
			if err != nil {
				return nil, "", err
			}
			return res.Attempts, res.NextPageToken, nil
		})
}

// LogFilter selects lines of a job's log. The zero value selects all.
type LogFilter struct {
	Step   string       // only this step
	Shard  *uint64      // only this item of an Each
	Level  slog.Leveler // the minimum level
	Follow bool         // keep reading until the job has finished
}

// LogEntry is a line of a job's log with its task and attempt.
type LogEntry = apiv1.TaskLogEntry

// logWait is how long one long poll for new lines waits at the node.
const logWait = 4 * time.Second

// Logs yields the lines that a job's tasks wrote with [Log], in the order stored. It survives
// failovers. It stops after yielding an error, including that of ctx.
func (c *Client) Logs(ctx context.Context, id string, f LogFilter) iter.Seq2[*LogEntry, error] {
	return func(yield func(*LogEntry, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		q := &apiv1.ListLogsRequest{Id: id, Namespace: c.cfg.Namespace, Step: f.Step, Shard: f.Shard}
		if f.Level != nil {
			q.MinLevel = new(int32(f.Level.Level()))
		}
		for {
			page, err := c.logPage(ctx, q, f.Follow)
			if err != nil {
				yield(nil, fmt.Errorf("sdk: logs of job %s: %w", id, err))
				return
			}
			for _, e := range page.Entries {
				if !yield(e, nil) {
					return
				}
			}
			if !page.More && (page.Ended || !f.Follow) {
				return
			}
			q.After = page.Next
		}
	}
}

// logPage reads one page. With follow it is a long poll, and its timeout is extended accordingly.
func (c *Client) logPage(ctx context.Context, q *apiv1.ListLogsRequest, follow bool) (page *apiv1.ListLogsResponse, err error) {
	p := readCall
	if follow {
		q.WaitMs = logWait.Milliseconds()
		p.timeout = logWait + conn.TryTimeout
	}
	return c.unary(ctx, p, rpc.ListLogs, q)
}

// Attributes sets a job's search attributes, for JobFilter.Where and `fanfold job list --where`. A
// job may have 32 attributes and 4 KiB of them in total. A [Codec] does not encode them.
func Attributes(all map[string]string) SubmitOption {
	all = maps.Clone(all)
	return submitFunc(func(s *submitSettings) { s.options().Attributes = all })
}

// SetAttributes merges search attributes into those of the running task's job. An empty value
// removes an attribute. Searches see the change when the call returns. It panics outside a task.
func SetAttributes(ctx context.Context, all map[string]string) error {
	if err := worker.AttemptOf(ctx, "SetAttributes").SetAttributes(ctx, all); err != nil {
		return fmt.Errorf("sdk: set attributes: %w", err)
	}
	return nil
}

// View is queryable state that a job publishes, such as the status of an order. Publishers and
// readers share only its name, and may be different applications.
//
// A view belongs to one job. A task that runs through durable.Call, or in any other child job,
// publishes in that child, and readers of the parent do not see it. Publish from the function or
// from a durable.Step instead, or read the child's view.
type View[T any] struct{ name string }

// NewView declares a view: queryable state of a job. It panics on an invalid name.
func NewView[T any](name string) *View[T] {
	mustBeValidName("view", name)
	return &View[T]{name: name}
}

// Publish replaces the view's value in the running task's job. The value is kept with the job
// whatever the task's outcome. It may have 64 KiB of JSON, and a job may have 16 views. Publish
// panics outside a task.
//
// In a replay, a durable function publishes only the last value that its body has set, when it
// reaches its first new step or wait, or returns. An error of that publication is logged. If a
// recorded step has published a later value, that value stays, provided that the worker's token may
// read views. After a retry or a replay, a follower can get the same value again.
func (w *View[T]) Publish(ctx context.Context, v T) error {
	return publish(ctx, w.name, v)
}

func publish(ctx context.Context, view string, v any) error {
	a := worker.AttemptOf(ctx, "Publish")
	doc, err := encodeSaved(a, v)
	if x := replay.Of(ctx); err == nil && (x == nil || (ctx.Err() != nil && !replay.IsDry(ctx)) || !x.DeferView(view, doc)) {
		err = a.TellJob(ctx, &apiv1.TellJobRequest{Show: view, Value: doc})
	}
	if err != nil {
		return fmt.Errorf("sdk: publish view %s: %w", view, err)
	}
	return nil
}

// Seen is a published value of a view.
type Seen[T any] struct {
	Value T
	At    time.Time // when it was published; zero: never, and Value is zero too
}

// Read returns the view's current value in a job.
func (w *View[T]) Read(ctx context.Context, c *Client, id string) (seen Seen[T], err error) {
	seen.At, err = c.readView(ctx, w.name, id, &seen.Value)
	return seen, err
}

// readView decodes a view's value into the given destination, and returns when it was published.
func (c *Client) readView(ctx context.Context, view, id string, into any) (at time.Time, err error) {
	key := viewmux.Key{Job: id, View: view}
	current, err := c.fetchView(ctx, readCall, key)
	if err == nil && current.Shown != nil {
		at, err = c.decodeView(current.Shown, into)
	}
	return at, viewError(key, err)
}

func (c *Client) fetchView(ctx context.Context, p callOptions, key viewmux.Key) (current viewmux.Update, err error) {
	q := &apiv1.ListShownRequest{Id: key.Job, Namespace: c.cfg.Namespace, Name: key.View}
	res, err := c.unary(ctx, p, rpc.ListShown, q)
	if err != nil {
		return current, err
	}
	return viewmux.UpdateOf(res), nil
}

func (c *Client) decodeView(shown *apiv1.Shown, into any) (at time.Time, err error) {
	doc, err := c.unseal(shown.Value)
	if err == nil {
		err = decode(bytes.Clone(doc), into) // followers share shown, and a decoder may keep its input
	}
	return time.UnixMilli(shown.AtMs), err
}

func viewError(key viewmux.Key, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("sdk: view %s of job %s: %w", key.View, key.Job, err)
}

// Follow yields the view's current value, if it has one, and then newer ones, until the job
// finishes or an error occurs. A new value normally arrives within 100 ms.
//
// Follow skips a value that is replaced within 50 ms, while the body of the loop runs, or during a
// failover. So publish the whole state each time, not what was added to it. Follow never goes back
// to an older value, and never skips the last one. It yields nothing for a job that never publishes
// the view, even if a child job does.
//
// A client uses one stream for all followers of the same view and job.
//
//	for seen, err := range OrderStatus.Follow(ctx, client, id) {
func (w *View[T]) Follow(ctx context.Context, c *Client, id string) iter.Seq2[Seen[T], error] {
	return func(yield func(Seen[T], error) bool) {
		key := viewmux.Key{Job: id, View: w.name}
		var last *apiv1.Shown
		for update, err := range c.followView(ctx, key) {
			var seen Seen[T]
			if err == nil {
				shown := update.Shown
				// Two values can be published in one millisecond.
				if shown == nil || (shown.AtMs == last.GetAtMs() && bytes.Equal(shown.Value, last.GetValue())) {
					continue
				}
				last = shown
				seen.At, err = c.decodeView(shown, &seen.Value)
			}
			if !yield(seen, viewError(key, err)) || err != nil {
				return
			}
		}
	}
}

// followView yields the states of a view. Each follower reads the first one itself, because the
// shared stream may be behind what its caller has already seen.
func (c *Client) followView(ctx context.Context, key viewmux.Key) iter.Seq2[viewmux.Update, error] {
	source := func(ctx context.Context, put func(viewmux.Update)) error {
		q := &apiv1.WatchJobRequest{Id: key.Job, Namespace: c.cfg.Namespace, View: key.View}
		w := watch{client: c, request: q, yield: func(m *apiv1.WatchJobResponse) bool {
			put(viewmux.UpdateOf(m.View))
			return true
		}}
		return w.run(ctx)
	}
	return func(yield func(viewmux.Update, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		ctx, stopWatching := c.failIfUnreachable(ctx)
		defer stopWatching()
		current, err := c.fetchView(ctx, callOptions{timeout: conn.TryTimeout, endless: true}, key)
		if yield(current, err) && err == nil {
			c.feeds.Follow(ctx, key, current.Index, source)(yield)
		}
	}
}
