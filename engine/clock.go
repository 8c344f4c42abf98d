package engine

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine/boottime"
)

// A cluster has two times. What counts how long something takes (delays, retries, limits) goes by the first, and people
// read the second. Both are unix milliseconds, and the same number until the clocks of most members are set.
//
//   - The elapsed time only grows, as fast as time passes. No wall clock can make it jump. It counts on over terms: the
//     leader tells it to the others, and the next leader goes on from what it has heard (cluster/neighbours.go).
//   - The wall time is what the clocks of most members say. One that is wrong moves nothing, the leader's own included.
//
// The naive way, to stamp entries with the leader's clock, made one node whose clock was two hours ahead for three seconds
// start everything that was due within two hours, and left the cluster there for good, for its time never goes back.
//
// The price: a clock that most members agree on is followed stepAfter late, because many a clock that jumps comes back.
const (
	// stepLeast is how far the clocks of most members have to be from the wall time for it to be set. Less than that is made
	// good by a time that goes 1/slewShare faster or slower.
	stepLeast = 500 * time.Millisecond
	slewShare = 200
	// stepAfter is for how long they have to be so far away.
	stepAfter = 10 * time.Second
	// checkEvery is how often they are asked.
	checkEvery = 100 * time.Millisecond
	// slewLeast is what readings over a network are wrong by. To follow them closer would be to follow noise, and a delay of a
	// minute would end a moment early.
	slewLeast = 20 * time.Millisecond
	// readyWait bounds how long a leader that knows nothing of the elapsed time waits for the others' clocks.
	readyWait = 3 * time.Second
)

// ClockConfig is what a Clock goes by. Zero means default.
type ClockConfig struct {
	Wall   func() time.Time     // this node's wall clock. Default time.Now
	Uptime func() time.Duration // a clock that only grows, also while the machine sleeps. Default: boottime.Now
	// Others are the newest readings of the other members' clocks, and how many other members there are. Default: none.
	Others    func() (readings []Reading, members int)
	StepAfter time.Duration // default 10 s: for how long most clocks have to agree on another time
	Logger    *slog.Logger  // default: discard
}

// Reading is what the wall clock of another member said.
type Reading struct {
	WallMS int64
	At     time.Duration // of ClockConfig.Uptime
}

// Clock tells the two times on one node, for as long as its process lives. Its methods are safe from any goroutine.
type Clock struct {
	cfg ClockConfig

	mu      sync.Mutex // guards what follows
	now     int64      // elapsed time, in unix microseconds, at mark
	ahead   int64      // of the wall time before it, in microseconds; whole milliseconds
	mark    time.Duration
	checked time.Duration
	known   bool          // now is the cluster's, and not just what the last entry said
	leads   bool          // nobody else tells the time
	apart   time.Duration // for how long the clocks have been more than stepLeast away; 0: they are not
}

// NewClock makes a clock that does not know the cluster's time yet.
func NewClock(cfg ClockConfig) *Clock {
	if cfg.Wall == nil {
		cfg.Wall = time.Now
	}
	if cfg.Uptime == nil {
		cfg.Uptime = boottime.Now
	}
	if cfg.Others == nil {
		cfg.Others = func() ([]Reading, int) { return nil, 0 }
	}
	if cfg.StepAfter == 0 {
		cfg.StepAfter = stepAfter
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Clock{cfg: cfg, mark: cfg.Uptime()}
}

// Times are the elapsed time and the wall time, in unix milliseconds; known is false as long as this node has heard them
// from nobody.
func (c *Clock) Times() (nowMS, wallMS int64, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pass()
	return c.now / 1000, (c.now + c.ahead) / 1000, c.known
}

// Hear takes the times that another member tells. Those of the leader count; without one, anybody's are better than none.
func (c *Clock) Hear(nowMS, wallMS int64, leader bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if nowMS > 0 && !c.leads && (leader || !c.known) {
		c.pass()
		c.now, c.ahead, c.known = nowMS*1000, (wallMS-nowMS)*1000, true
	}
}

// Ready waits until this node can tell how long a cluster was away that was stopped as a whole: until it knows the
// clocks of most members. Who leads before would count an hour's outage late, and what was to wait from then on would not.
func (c *Clock) Ready(ctx context.Context) {
	until := time.NewTimer(readyWait)
	defer until.Stop()
	look := time.NewTicker(20 * time.Millisecond)
	defer look.Stop()
	for {
		c.mu.Lock()
		clocks, members := c.clocks()
		ready := c.known || 2*len(clocks) > members
		c.mu.Unlock()
		if ready {
			return
		}
		select {
		case <-look.C:
		case <-until.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// begin begins a term, from the times of the state. two is whether the cluster has two times: before version 2 it has one,
// which follows the wall clocks at the begin of each term.
func (c *Clock) begin(nowMS, wallMS int64, two bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pass()
	last := nowMS * 1000
	c.ahead, c.leads, c.apart, c.checked = (wallMS-nowMS)*1000, true, 0, c.mark
	if c.known && two {
		c.now = max(c.now, last)
		return
	}
	c.now = last
	// All that is known is when the last entry was: the rest is the time that the cluster was away.
	if off := c.most(); off >= 0 {
		c.now += c.away()
	} else if two {
		c.ahead += whole(off) // the state was in the future
	}
	c.known = true
}

// end ends a term.
func (c *Clock) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leads = false
}

// micros is Times for who leads, in microseconds: the elapsed time, and by how much the wall time is ahead of it. It follows
// the clocks of most members.
func (c *Clock) micros(two bool) (now, ahead int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pass()
	if gap := c.mark - c.checked; gap >= checkEvery {
		c.checked = c.mark
		c.follow(gap, two)
	}
	return c.now, c.ahead
}

// pass counts what has elapsed. Precondition: mu is held.
func (c *Clock) pass() {
	us := (c.cfg.Uptime() - c.mark).Microseconds()
	c.now += us
	c.mark += time.Duration(us) * time.Microsecond // the rest counts next time
}

// follow keeps the wall time with the clocks of most members. Precondition: mu is held.
func (c *Clock) follow(gap time.Duration, two bool) {
	off := c.most()
	if size := time.Duration(max(off, -off)) * time.Microsecond; size < stepLeast || !two {
		most := gap.Microseconds() / slewShare
		if size < slewLeast {
			most = 0
		}
		c.now += min(max(off, -most), most)
		c.apart = 0
		return
	}
	if c.apart == 0 {
		c.apart = 1
		return
	}
	if c.apart += gap; c.apart >= c.cfg.StepAfter {
		c.apart = 0
		c.ahead += whole(off)
		c.cfg.Logger.Warn("adjusted the cluster's wall time to match the majority of the nodes", "by", time.Duration(off)*time.Microsecond)
	}
}

// whole leaves whole milliseconds: the two times, which are told in them, always have the same distance then.
func whole(us int64) int64 { return us - us%1000 }
