package engine

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine/internal/boottime"
)

// A cluster has two times, both in Unix milliseconds. Durations (delays, retries, timeouts) use the
// elapsed time, and people see the wall time. They are equal until the clocks of a majority are
// stepped.
//
//   - The elapsed time is monotonic, and no wall clock can make it jump. It continues across terms:
//     the leader sends it to the other members, and the next leader continues from what it last
//     received.
//   - The wall time follows the clocks of a majority. One wrong clock changes nothing, even the
//     leader's.
//
// Stamping entries with the leader's clock would be simpler. But then a leader whose clock is two
// hours ahead for three seconds starts everything that is due within two hours, and the cluster
// stays there, because its time never goes back.
//
// The cost is that a step of the majority's clocks is followed only after stepAfter, because clocks
// that jump often jump back.
const (
	// minStep is the offset of the majority's clocks from which the wall time is stepped. A smaller
	// offset is slewed, by running 1/slewShare faster or slower.
	minStep   = 500 * time.Millisecond
	slewShare = 200
	// stepAfter is how long the offset must last before the step.
	stepAfter = 10 * time.Second
	// checkEvery is how often the offset is computed.
	checkEvery = 100 * time.Millisecond
	// minSlew is the error of a reading over the network. Correcting a smaller offset would follow
	// noise, and a one-minute delay could end slightly early.
	minSlew = 20 * time.Millisecond
	// readyWait limits how long a new leader that does not know the elapsed time waits for the
	// other members' clocks.
	readyWait = 3 * time.Second
)

// ClockConfig configures a Clock. Zero fields take their defaults.
type ClockConfig struct {
	Wall   func() time.Time     // this node's wall clock. Default time.Now
	Uptime func() time.Duration // a monotonic clock that counts suspended time. Default boottime.Now
	// Others returns the latest readings of the other members' clocks, and the number of other
	// members. Default: none.
	Others    func() (readings []Reading, members int)
	StepAfter time.Duration // how long a majority must agree before the wall time is stepped. Default 10 s
	Logger    *slog.Logger  // default: discard
}

// Reading is a sample of another member's wall clock.
type Reading struct {
	WallMS int64
	At     time.Duration // when it was taken, by ClockConfig.Uptime
}

// Clock tracks the cluster's elapsed time and wall time on one node, for the life of its process.
// It is safe for concurrent use.
type Clock struct {
	cfg ClockConfig

	mu        sync.Mutex // guards the fields below
	now       int64      // the elapsed time at mark, in Unix microseconds
	ahead     int64      // wall time minus elapsed time, in microseconds; a multiple of 1,000
	mark      time.Duration
	checked   time.Duration
	known     bool          // now is the cluster's time, not just that of the last entry
	leads     bool          // this node leads, and so ignores Hear
	offsetFor time.Duration // how long the offset has exceeded minStep; 0 if it does not
}

// NewClock returns a clock that does not know the cluster's time yet.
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
	cfg.StepAfter = cmp.Or(cfg.StepAfter, stepAfter)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Clock{cfg: cfg, mark: cfg.Uptime()}
}

// Times returns the elapsed time and the wall time in Unix milliseconds. known is false until this
// node has led or has received them from another member.
func (c *Clock) Times() (nowMS, wallMS int64, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	return c.now / 1000, (c.now + c.ahead) / 1000, c.known
}

// Hear adopts the times that another member has sent. The leader's always count; a follower's count
// only while this node knows none.
func (c *Clock) Hear(nowMS, wallMS int64, leader bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if nowMS > 0 && !c.leads && (leader || !c.known) {
		c.advance()
		c.now, c.ahead = nowMS*1000, (wallMS-nowMS)*1000
		c.known = true
	}
}

// Ready waits until this node knows the elapsed time or the clocks of a majority, for at most a few
// seconds. A new leader needs one of them to tell how long a fully stopped cluster was down.
// Otherwise it would add an hour's outage later, and timers that were set in between would fire
// early.
func (c *Clock) Ready(ctx context.Context) {
	until := time.NewTimer(readyWait)
	defer until.Stop()
	look := time.NewTicker(20 * time.Millisecond)
	defer look.Stop()
	for {
		c.mu.Lock()
		clocks, members := c.offsets()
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

// begin starts a term from the times in the state. twoTimes reports whether the cluster has two
// times. Before version 2 it has one, which is set from the wall clocks at the start of each term.
func (c *Clock) begin(nowMS, wallMS int64, twoTimes bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	last := nowMS * 1000
	c.ahead = (wallMS - nowMS) * 1000
	c.leads = true
	c.offsetFor, c.checked = 0, c.mark
	if c.known && twoTimes {
		c.now = max(c.now, last)
		return
	}
	c.now = last
	// Only the time of the last entry is known. The time since then is downtime.
	if off := c.majorityOffset(); off >= 0 {
		c.now += c.downtime()
	} else if twoTimes {
		c.ahead += wholeMillis(off) // the state's time is in the future
	}
	c.known = true
}

// end ends a term.
func (c *Clock) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leads = false
}

// micros returns the elapsed time and the offset of the wall time from it, in microseconds. Only
// the leader calls it. It also corrects the time toward the majority's clocks.
func (c *Clock) micros(twoTimes bool) (now, ahead int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	if gap := c.mark - c.checked; gap >= checkEvery {
		c.checked = c.mark
		c.correct(gap, twoTimes)
	}
	return c.now, c.ahead
}

// advance adds the uptime since mark to the elapsed time. The caller holds mu.
func (c *Clock) advance() {
	us := (c.cfg.Uptime() - c.mark).Microseconds()
	c.now += us
	c.mark += time.Duration(us) * time.Microsecond // the remainder counts next time
}

// correct slews or steps the time toward the majority's clocks. The caller holds mu.
func (c *Clock) correct(gap time.Duration, twoTimes bool) {
	off := c.majorityOffset()
	if size := time.Duration(max(off, -off)) * time.Microsecond; size < minStep || !twoTimes {
		most := gap.Microseconds() / slewShare
		if size < minSlew {
			most = 0
		}
		c.now += min(max(off, -most), most)
		c.offsetFor = 0
		return
	}
	if c.offsetFor == 0 {
		c.offsetFor = 1
		return
	}
	c.offsetFor += gap
	if c.offsetFor >= c.cfg.StepAfter {
		c.offsetFor = 0
		c.ahead += wholeMillis(off)
		c.cfg.Logger.Warn("adjusted the cluster's wall time to match the majority of the nodes",
			"by", time.Duration(off)*time.Microsecond)
	}
}

// wholeMillis truncates to whole milliseconds, so that the two times keep a constant distance when
// they are reported in milliseconds.
func wholeMillis(us int64) int64 { return us - us%1000 }

// Uptime reads a monotonic clock that keeps counting while the machine is suspended.
func Uptime() time.Duration { return boottime.Now() }
