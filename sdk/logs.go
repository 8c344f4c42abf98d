package sdk

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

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
			level := int32(f.Level.Level())
			q.MinLevel = &level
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
	err = c.retry(ctx, p, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListLogs(ctx, connect.NewRequest(q))
		if err == nil {
			page = res.Msg
		}
		return err
	})
	return page, err
}
