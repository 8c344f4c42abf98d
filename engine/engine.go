package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// Log receives an engine's entries. It is Raft in a cluster, and a LocalLog in tests and in a
// single process.
type Log interface {
	// Propose appends an entry. done is called exactly once, from any goroutine, when the entry has
	// been applied on this node, or with ErrNotLeader (definitely not appended) or ErrOutcomeUnknown.
	// The log keeps data. Propose must not wait for the disk or the network: the loop calls it.
	Propose(data []byte, done func(*fsm.Result, error))
	// VerifyLeader returns nil once a quorum has confirmed this node's leadership in a round that
	// started after the call. Calls may overlap.
	VerifyLeader(ctx context.Context) error
}

// Config configures an Engine. Zero fields take their defaults.
type Config struct {
	Log     Log          // required
	Machine *fsm.Machine // required: the state that Log's entries are applied to
	Logger  *slog.Logger // default: discard
	// Clock is the wall clock of a single node. Default time.Now.
	Clock func() time.Time
	// Time is the cluster clock of a node that has peers. Default: one that is based on Clock
	// alone.
	Time *Clock
	// Depth is how many entries may be in flight, not counting throttled ones. Default 2, limit 16.
	// More gains at most 6% and multiplies the latency of a full pipeline
	// (docs/decisions/log-replication.md).
	Depth int
	// EntryCommands limits the commands in an entry. Default 1,000, limit 10,000.
	EntryCommands int
	// EntryBytes is a soft limit on an entry's size: a larger command gets an entry of its own.
	// Default 256 KiB, limit 8 MiB.
	EntryBytes int
	// QueueCommands and QueueBytes limit the submissions that wait for an entry; further ones are
	// rejected with ErrOverloaded. Reports have a queue with the same limits. Defaults 50,000 and
	// 64 MiB, or less under the machine's memory limit.
	QueueCommands, QueueBytes int
	// Watched limits the job IDs that all waiters together wait for. Default 1,000,000.
	Watched int
	// NoGivingWay disables throttling. A noisy namespace then gets more throughput, and quiet ones
	// wait longer.
	NoGivingWay bool
	// StrictThrottling aims to keep the p99 of quiet namespaces within twice its usual value, at any
	// cost to a noisy one. By default a noisy namespace keeps at least half of its throughput.
	StrictThrottling bool
	// Intake returns why new jobs are rejected now, or nil if they are accepted. It is called for
	// each submission. Default: always accept.
	Intake func() *fsm.Refusal
	// ResultIntake returns why a worker must keep a large result for now, or nil. upload is set for a
	// chunk of a blob, and unset for a result inside a report. Default: always accept.
	ResultIntake func(upload bool) *fsm.Refusal
	// Reliable is for tests under virtual time. It returns a channel that is closed before any
	// connection can fail, and until then the engine skips its liveness checks of workers. It
	// returns nil if a connection may fail at any time, which is the default.
	Reliable func() <-chan struct{}
}

func (c Config) withDefaults() Config {
	def := func(field *int, value int) {
		if *field == 0 {
			*field = value
		}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Clock == nil {
		c.Clock = time.Now
	}
	if c.Time == nil {
		c.Time = NewClock(ClockConfig{Wall: c.Clock, Logger: c.Logger})
	}
	if c.Reliable == nil {
		c.Reliable = func() <-chan struct{} { return nil }
	}
	if c.Intake == nil {
		c.Intake = func() *fsm.Refusal { return nil }
	}
	def(&c.Depth, 2)
	def(&c.EntryCommands, 1000)
	def(&c.EntryBytes, 256<<10)
	def(&c.QueueCommands, 50_000)
	if c.Machine != nil {
		def(&c.QueueBytes, c.Machine.Opts.Scaled(64<<20))
	}
	def(&c.QueueBytes, 64<<20)
	def(&c.Watched, 1_000_000)
	return c
}

// validate reports every problem at once.
func (c Config) validate() error {
	var problems []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, fmt.Errorf("engine: "+format, args...))
		}
	}
	between := func(name string, v, least, most int) {
		check(v >= least && v <= most, "Config.%s is %d; it must be from %d to %d", name, v, least, most)
	}
	check(c.Log != nil, "Config.Log is missing")
	check(c.Machine != nil, "Config.Machine is missing")
	between("Depth", c.Depth, 1, 16)
	between("EntryCommands", c.EntryCommands, 1, 10_000)
	between("EntryBytes", c.EntryBytes, 1, 8<<20)
	between("QueueCommands", c.QueueCommands, 1, 10_000_000)
	between("QueueBytes", c.QueueBytes, 1, 4<<30)
	between("Watched", c.Watched, 1, 100_000_000)
	return errors.Join(problems...)
}

// Engine serves one term of leadership. Its methods are safe for concurrent use. They may be called
// before Run, and return ErrNotLeader after it.
type Engine struct {
	cfg         Config
	log         Log
	inbox       *inbox
	admission   *admission
	uploads     uploadBuffers
	stats       stats
	throttleLog throttleLog
	ran         atomic.Bool
	created     time.Time // origin of mono

	versionAtStart uint32        // the cluster's version when the engine was created
	outdated       atomic.Bool   // see MinVersion; only the loop clears it
	upgraded       chan struct{} // closed when outdated is not set
	paused         atomic.Bool   // see restore_pause.go; only the loop clears it
	resumed        chan struct{} // closed when paused is not set

	webhooks chan struct{} // capacity 1: a delivery is due
	bulks    chan struct{} // capacity 1: a bulk operation has started

	// The fields below belong to Run's goroutine.
	received  delivery
	lanes     [classes][]*lane // the non-empty lanes, in order of service
	dequeued  []dequeued       // scratch space of fill
	senders   senders
	throttle  throttler
	inFlight  []*entry        // proposed, oldest first; at most Depth plus the throttled ones
	proposed  uint64          // entries proposed in this term
	settled   uint64          // entries applied in this term
	doneC     chan outcome    // has room for every entry in flight, so a send never blocks
	verifiedC chan error      // results of the rounds of ReadIndex; capacity 1, as one runs at a time
	timer     *time.Timer     // the next liveness check or deadline
	reliable  <-chan struct{} // the latest result of Config.Reliable
	due       dueTimes
	frozen    stamp // the times of every entry below MinVersion
	sessions  sessions
	watched   registry
	reads     reads
	meter     rateMeter
	packer    fsm.Packer      // packs proposed entries
	dirty     []*Stream       // streams with something new in their outbox
	verifyCtx context.Context // Run's context, for the rounds of ReadIndex

	distributed uint64 // index of the last entry whose grants were passed on, or that precedes the term
}

// New checks the configuration. It starts nothing.
func New(cfg Config) (*Engine, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	limit := load{cfg.QueueCommands, cfg.QueueBytes}
	e := &Engine{
		cfg:         cfg,
		log:         cfg.Log,
		inbox:       newInbox([classes]load{urgent: limit, bulk: limit}),
		admission:   newAdmission(),
		throttleLog: throttleLog{last: map[string]time.Duration{}},
		throttle:    throttler{turns: newTurns(cfg)},
		created:     time.Now(),
		doneC:       make(chan outcome, cfg.Depth+balancedDepth),
		verifiedC:   make(chan error, 1),
		webhooks:    make(chan struct{}, 1),
		bulks:       make(chan struct{}, 1),
		watched:     newRegistry(cfg.Watched),

		versionAtStart: cfg.Machine.Version(),
		upgraded:       make(chan struct{}),
		resumed:        make(chan struct{}),
	}
	if e.versionAtStart < MinVersion {
		e.outdated.Store(true)
	} else {
		close(e.upgraded)
	}
	if cfg.Machine.RestorePaused() {
		e.paused.Store(true)
	} else {
		close(e.resumed)
	}
	return e, nil
}

// Run leads for one term. It returns nil when ctx is canceled, ErrOutcomeUnknown when the outcome
// of a proposal is unknown, and ErrNotLeader when one was rejected. After an error, the caller
// creates a new engine if this node still leads. Every pending call is answered before Run returns.
//
// Precondition: the machine has applied everything that was committed before this term (a barrier).
func (e *Engine) Run(ctx context.Context) error {
	if e.ran.Swap(true) {
		return errors.New("engine: Run was called twice; create a new Engine for each term")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := e.begin(ctx)
	if err == nil {
		err = e.loop(ctx)
	}
	e.end(err)
	return err
}

// begin starts the term.
func (e *Engine) begin(ctx context.Context) error {
	v := e.cfg.Machine.View()
	defer v.Close()
	twoTimes := e.cfg.Machine.TwoTimes()
	e.cfg.Time.begin(v.NowMS(), v.WallMS(), twoTimes)
	e.frozen = stamp{nowMS: v.NowMS(), wallMS: v.WallMS(), twoTimes: twoTimes}
	e.distributed = v.Index()
	e.timer = time.NewTimer(0)
	e.verifyCtx = ctx
	return e.takeOver(v)
}

// takeOver loads the sessions, leases and timers that the previous leader has left.
func (e *Engine) takeOver(v *fsm.View) error {
	all, err := v.Sessions()
	if err != nil {
		return fmt.Errorf("engine: read sessions: %w", err)
	}
	e.sessions.load(all, e.mono())
	if err := e.loadTaskHeartbeats(v); err != nil {
		return fmt.Errorf("engine: read leases: %w", err)
	}
	e.due.set(v.NextDueMS(), true) // timers that fell due between the terms fire at once
	return e.detachSessions(v.NowMS(), v.WallMS())
}

func (e *Engine) loop(ctx context.Context) error {
	defer e.timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-e.reliable:
		case <-e.inbox.wake:
			e.receive()
		case o := <-e.doneC:
			if err := e.settle(o); err != nil {
				return err
			}
		case err := <-e.verifiedC:
			e.verified(err)
		case <-e.timer.C:
		}
		e.checkLiveness() // before any entry, which would count a pause of this process as silence
		e.proposeReady()
		e.wakeStreams()
		e.timer.Reset(e.untilNext())
	}
}

// mono returns the monotonic time since the engine was created.
func (e *Engine) mono() time.Duration { return time.Since(e.created) }

// receive empties the inbox.
func (e *Engine) receive() {
	e.inbox.take(&e.received)
	for c := range e.received.requests {
		for _, r := range e.received.requests[c] {
			e.arrived(r)
		}
	}
	for _, m := range e.received.messages {
		m.deliver(e)
	}
}

// untilNext returns how long the loop may sleep if nothing happens.
func (e *Engine) untilNext() time.Duration {
	now, _ := e.cfg.Time.micros(e.cfg.Machine.TwoTimes())
	if e.suspended() {
		return clockEvery // nothing falls due
	}
	e.reliable = e.cfg.Reliable()
	wait := e.due.wait(now, len(e.inFlight), e.reliable != nil)
	if len(e.sessions.byID) > 0 && (e.reliable == nil || e.sessions.needsChecks()) {
		wait = min(wait, e.sessions.untilCheck(e.mono()))
	}
	if next, ok := e.untilThrottled(); ok {
		wait = min(wait, next)
	}
	return wait
}

// checkLiveness ends the sessions and attempts that have missed their heartbeats, if a check is
// due.
func (e *Engine) checkLiveness() {
	now := e.mono()
	if len(e.sessions.byID) > 0 && e.sessions.untilCheck(now) == 0 && !e.suspended() {
		gap := now - e.sessions.lastCheck
		e.checkSessions(now)
		e.timeOutAttempts(now, gap)
	}
}

// end fails every pending call. Requests that were at least partly proposed may still commit, and
// get ErrOutcomeUnknown. The others get ErrNotLeader.
func (e *Engine) end(cause error) {
	e.cfg.Time.end()
	left := e.inbox.close(ErrNotLeader)
	for _, en := range e.inFlight {
		for _, p := range en.parts {
			finish(p.r, ErrOutcomeUnknown)
		}
	}
	for c, all := range e.lanes {
		waiting := left.requests[c]
		for _, l := range all {
			waiting = append(waiting, l.rest()...)
		}
		for _, r := range waiting {
			if r.next > 0 {
				finish(r, ErrOutcomeUnknown)
			} else {
				finish(r, ErrNotLeader)
			}
		}
	}
	for _, m := range left.messages {
		m.refuse(ErrNotLeader)
	}
	e.reads.end(ErrNotLeader)
	e.watched.end(ErrNotLeader)
	e.sessions.end(ErrNotLeader)
	if cause != nil {
		e.cfg.Logger.Warn("term ended", "cause", cause)
	}
}

// stats holds the counters behind Stats.
type stats struct{ entries, commands atomic.Uint64 }

// Stats are counts since the term began.
type Stats struct {
	Entries  uint64 // proposed, ticks included
	Commands uint64 // in those entries
}

// Stats returns the counts. It is safe for concurrent use.
func (e *Engine) Stats() Stats {
	return Stats{Entries: e.stats.entries.Load(), Commands: e.stats.commands.Load()}
}
