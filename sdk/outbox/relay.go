package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// RelayConfig configures [Outbox.Relay]. The zero value of each field selects its default.
type RelayConfig struct {
	// PollInterval is the pause after a query that found no rows. Default 10 ms.
	PollInterval time.Duration
	// Lease is how long a relay has to submit the rows that it has claimed, from 1 s to 10 min.
	// The rows of a crashed relay are delayed by this long. Default 15 s.
	Lease time.Duration
	// OnSetAside is called after a row was set aside, and blocks the relay. A crash can skip the
	// call; [Outbox.SetAside] lists all such rows.
	OnSetAside func(Row)
	// Logger receives failures and rows that are set aside. Default slog.Default.
	Logger *slog.Logger
}

const defaultLease = 15 * time.Second

// Relay submits committed rows and deletes them, until ctx is done. It then finishes its current
// batch and returns nil. Any number of relays may run at once; jobs are not ordered. Its
// transactions are READ COMMITTED, so they never abort an application's serializable ones.
//
// Relay logs and retries failures of the database and the cluster. It returns an error only for an
// invalid configuration. pgx users get a *sql.DB from stdlib.OpenDBFromPool.
func (o *Outbox) Relay(ctx context.Context, db *sql.DB, cfg RelayConfig) error {
	cfg.PollInterval = cmp.Or(cfg.PollInterval, 10*time.Millisecond)
	cfg.Lease = cmp.Or(cfg.Lease, defaultLease)
	switch {
	case db == nil:
		return errors.New("outbox: the database is nil")
	case cfg.PollInterval < 0:
		return fmt.Errorf("outbox: PollInterval %v is negative", cfg.PollInterval)
	case cfg.Lease < time.Second || cfg.Lease > 10*time.Minute:
		return fmt.Errorf("outbox: Lease %v is not between 1 s and 10 min", cfg.Lease)
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default()).With("table", o.table, "namespace", o.namespace)
	r := &relay{Outbox: o, db: db, cfg: cfg}
	var backoff time.Duration
	for ctx.Err() == nil {
		n, err := r.step(ctx)
		pause := cfg.PollInterval
		if err == nil {
			backoff = 0
			if n > 0 {
				continue
			}
		} else if ctx.Err() == nil {
			backoff = min(max(2*backoff, 100*time.Millisecond), 5*time.Second)
			pause = backoff
			r.warn("outbox relay failed and will retry", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
	return nil
}

// relay is the state of one call of Relay.
type relay struct {
	*Outbox
	db        *sql.DB
	cfg       RelayConfig
	reachable bool // the cluster answered the last request
	warned    time.Time
}

// warn logs at most one line in five seconds.
func (r *relay) warn(message string, args ...any) {
	if time.Since(r.warned) >= 5*time.Second {
		r.warned = time.Now()
		r.cfg.Logger.Warn(message, args...)
	}
}

// step relays one batch and returns its size.
func (r *relay) step(ctx context.Context) (int, error) {
	// A claim may start a row's safe window, so nothing is claimed during an outage. Otherwise a
	// long outage would leave the whole backlog with unknown outcomes.
	if !r.reachable {
		probe, cancel := context.WithTimeout(ctx, r.cfg.Lease)
		defer cancel()
		if _, err := r.known(probe); err != nil {
			return 0, err
		}
		r.reachable = true
	}
	// The deadline starts before the claim, so a relay that was paused does not submit stale rows.
	began := time.Now().Round(0)
	leased, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.cfg.Lease)
	defer cancel()
	rows, err := transactOrAbandon(leased, r, func(tx *sql.Tx) ([]*claimed, error) {
		return r.claim(leased, tx, r.cfg.Lease)
	})
	if err != nil {
		return 0, fmt.Errorf("claim rows: %w", err)
	}
	if len(rows) == 0 {
		return 0, nil
	}
	if time.Since(began) > r.cfg.Lease { // the monotonic clock stops while a machine is suspended
		cancel()
	}
	created, failed := r.submit(leased, rows)
	return len(rows), r.record(context.WithoutCancel(ctx), created, failed)
}

// known returns those of ids whose jobs exist. If the token or the nodes do not allow the lookup,
// it finds none.
func (r *relay) known(ctx context.Context, ids ...string) ([]string, error) {
	res, err := r.client.KnownJobs(ctx, ids...)
	var api *sdk.APIError
	if errors.Is(err, errors.ErrUnsupported) || (errors.As(err, &api) && api.Code == "FORBIDDEN") {
		return nil, nil
	}
	var exist []string
	for _, job := range res.GetJobs() {
		exist = append(exist, job.GetId())
	}
	return exist, err
}

// submit returns the IDs of the rows that have their jobs, and the other rows.
func (r *relay) submit(ctx context.Context, rows []*claimed) (created []string, failed []*claimed) {
	var jobs []*apiv1.Job
	var sent, doubtful []*claimed
	for _, row := range rows {
		job := new(apiv1.Job)
		switch err := proto.Unmarshal(row.job, job); {
		case err != nil || job.Id != row.ID || job.Key == "" || job.Namespace != r.namespace:
			row.fail(Rejected, errors.New("the row is damaged: its job column does not hold a job with its ID and namespace"))
			failed = append(failed, row)
		case row.expired:
			row.fail(Unknown, errors.New("the job may have been created more than 23 hours ago, and cannot be found"))
			doubtful = append(doubtful, row)
		default:
			jobs, sent = append(jobs, job), append(sent, row)
		}
	}
	for i, outcome := range private.Of(r.client).Submit(ctx, jobs) {
		row := sent[i]
		if outcome.Err == nil {
			created = append(created, row.ID)
			continue
		}
		row.Unsent = row.Unsent && !outcome.Unknown
		switch {
		case !permanent(outcome.Err):
			r.postpone(row, outcome.Err)
			failed = append(failed, row)
		case row.Unsent:
			row.fail(Rejected, outcome.Err)
			failed = append(failed, row)
		default: // the job of an earlier try may be the reason for the rejection
			row.fail(Rejected, outcome.Err)
			doubtful = append(doubtful, row)
		}
	}
	if len(doubtful) == 0 {
		return created, failed
	}
	ids := make([]string, len(doubtful))
	for i, row := range doubtful {
		ids[i] = row.ID
	}
	exist, err := r.known(ctx, ids...)
	for _, row := range doubtful {
		if slices.Contains(exist, row.ID) {
			created = append(created, row.ID)
			continue
		}
		if err != nil {
			r.postpone(row, err)
		}
		failed = append(failed, row)
	}
	return created, failed
}

// permanent reports whether the cluster rejects the job itself. A full or draining queue and a
// missing permission are temporary.
func permanent(err error) bool {
	kinds := []error{sdk.ErrInvalid, sdk.ErrTooLarge, sdk.ErrConflict, sdk.ErrExists, sdk.ErrNotFound, sdk.ErrTypeMismatch}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// postpone retries a row with exponential backoff, so that it does not delay the other rows.
func (r *relay) postpone(row *claimed, err error) {
	r.reachable = false
	row.fail("", err)
	row.Delay = min(250*time.Millisecond<<min(row.Claims-1, 8), time.Minute).Seconds()
	r.warn("outbox row could not be submitted and will be retried", "job", row.ID, "name", row.name, "error", row.Error)
}

// record writes the outcomes to the table. If it fails, the rows are claimed again later.
func (r *relay) record(ctx context.Context, created []string, failed []*claimed) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Lease)
	defer cancel()
	var removeErr, releaseErr error
	if len(created) > 0 {
		_, removeErr = transactOrAbandon(ctx, r, func(tx *sql.Tx) (struct{}, error) {
			return struct{}{}, r.remove(ctx, tx, created)
		})
	}
	var held map[string]bool
	if len(failed) > 0 {
		held, releaseErr = transactOrAbandon(ctx, r, func(tx *sql.Tx) (map[string]bool, error) {
			return r.release(ctx, tx, failed)
		})
	}
	for _, row := range failed {
		if row.SetAside == "" || !held[row.ID] {
			continue
		}
		r.cfg.Logger.Error("outbox row was set aside", "job", row.ID, "name", row.name, "reason", row.SetAside, "error", row.Error)
		if r.cfg.OnSetAside != nil {
			r.cfg.OnSetAside(Row{ID: row.ID, Name: row.name, Created: row.created, Reason: row.SetAside, Error: row.Error})
		}
	}
	if err := errors.Join(removeErr, releaseErr); err != nil {
		return fmt.Errorf("record outcomes: %w", err)
	}
	return nil
}

// transactOrAbandon runs a transaction, and stops waiting for it when ctx ends. A driver may
// ignore ctx: lib/pq only asks the server to cancel, and blocks until TCP gives up if the server is
// gone. A call that takes effect late is harmless, because claims are counted.
func transactOrAbandon[T any](ctx context.Context, r *relay, run func(*sql.Tx) (T, error)) (T, error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = transact(ctx, r.db, r.cfg.Lease, run)
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		var none T
		return none, fmt.Errorf("the database did not respond in time: %w", ctx.Err())
	}
}
