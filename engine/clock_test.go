package engine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// clocks are the wall clocks of a cluster in a bubble; the first is that of the node whose Clock is tested.
type clocks struct {
	off    []time.Duration
	silent map[int]bool
	until  time.Time // when the silence ends; zero for never
}

func (c *clocks) config() ClockConfig {
	born := time.Now()
	up := func() time.Duration { return time.Since(born) }
	wall := func(i int) time.Time { return time.Now().Add(c.off[i]) }
	return ClockConfig{
		Wall: func() time.Time { return wall(0) }, Uptime: up,
		Others: func() (all []Reading, members int) {
			for i := 1; i < len(c.off); i++ {
				if !c.silent[i] || (!c.until.IsZero() && !time.Now().Before(c.until)) {
					all = append(all, Reading{WallMS: wall(i).UnixMilli(), At: up()})
				}
			}
			return all, len(c.off) - 1
		},
	}
}

// leads returns a Clock at the start of a cluster's first term.
func (c *clocks) leads(t *testing.T) *Clock {
	t.Helper()
	clock := NewClock(c.config())
	clock.Ready(t.Context())
	clock.begin(0, 0, true)
	return clock
}

// read returns the clock's two times as they are stamped on entries.
func (c *Clock) read(two bool) (nowMS, wallMS int64) {
	now, ahead := c.micros(two)
	return now / 1000, (now + ahead) / 1000
}

// after reads the clock ten times a second, as a busy leader does, and returns how far both times
// have advanced.
func after(c *Clock, d time.Duration) (elapsed, wall time.Duration) {
	now, w := c.read(true)
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(min(100*time.Millisecond, time.Until(end)))
		c.read(true)
	}
	now2, w2 := c.read(true)
	return time.Duration(now2-now) * time.Millisecond, time.Duration(w2-w) * time.Millisecond
}

func near(t *testing.T, what string, got, want, off time.Duration) {
	t.Helper()
	if got < want-off || got > want+off {
		t.Errorf("%s: %v, want %v (off by at most %v)", what, got, want, off)
	}
}

func TestClock_OneSkewedClockOfThreeIsIgnored(t *testing.T) {
	for _, off := range []time.Duration{2 * time.Hour, -2 * time.Hour, 3 * time.Second} {
		for wrong := range 3 {
			synctest.Test(t, func(t *testing.T) {
				c := &clocks{off: make([]time.Duration, 3)}
				clock := c.leads(t)
				c.off[wrong] = off
				elapsed, wall := after(clock, time.Minute)
				near(t, "elapsed", elapsed, time.Minute, 0)
				near(t, "wall", wall, time.Minute, 0)
			})
		}
	}
}

func TestClock_AllClocksJump(t *testing.T) {
	for _, nodes := range []int{1, 2, 3, 4, 5} {
		for _, off := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				c := &clocks{off: make([]time.Duration, nodes)}
				clock := c.leads(t)
				set := func(to time.Duration) {
					for i := range c.off {
						c.off[i] = to
					}
				}
				set(off)
				elapsed, wall := after(clock, 3*time.Second)
				near(t, "elapsed in a short jump", elapsed, 3*time.Second, 0)
				near(t, "wall in a short jump", wall, 3*time.Second, 0)
				set(0)
				after(clock, time.Minute)
				set(off)
				elapsed, wall = after(clock, time.Minute)
				near(t, "elapsed", elapsed, time.Minute, 0)
				near(t, "wall", wall, time.Minute+off, 20*time.Millisecond)
				set(0)
				elapsed, wall = after(clock, time.Minute)
				near(t, "elapsed and back", elapsed, time.Minute, 0)
				near(t, "wall and back", wall, time.Minute-off, 20*time.Millisecond)
			})
		}
	}
}

// With two clocks that disagree, neither is a majority.
func TestClock_TwoThatDisagreeMoveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &clocks{off: make([]time.Duration, 3)}
		clock := c.leads(t)
		c.silent = map[int]bool{2: true}
		c.off[0] = 2 * time.Hour
		_, wall := after(clock, time.Minute)
		near(t, "wall", wall, time.Minute, 0)
	})
}

func TestClock_DriftAndFrozenClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &clocks{off: make([]time.Duration, 3)}
		clock := c.leads(t)
		begin := time.Now()
		for range 600 { // n1 stands still, the others lose one millisecond in a second
			after(clock, time.Second)
			c.off[0] -= time.Second
			c.off[1] -= time.Millisecond
			c.off[2] -= time.Millisecond
		}
		now, wall, _ := clock.Times()
		near(t, "elapsed", time.Duration(now-begin.UnixMilli())*time.Millisecond, 10*time.Minute, 650*time.Millisecond)
		near(t, "wall", time.Duration(wall-time.Now().UnixMilli())*time.Millisecond, -600*time.Millisecond, 50*time.Millisecond)
	})
}

// The next leader continues from the time that the last one sent, whatever the wall clocks say.
func TestClock_ElapsedCountsOnOverTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &clocks{off: make([]time.Duration, 3)}
		first, second := c.leads(t), NewClock(c.config())
		now, wall := first.read(true)
		second.Hear(now, wall, true)
		time.Sleep(time.Minute)
		for i := range c.off {
			c.off[i] = -time.Hour
		}
		second.begin(now, wall, true) // the last entry was a minute ago
		then, _ := second.read(true)
		near(t, "elapsed", time.Duration(then-now)*time.Millisecond, time.Minute, 0)
	})
}

// No node counted during a full outage, so the majority's clocks determine its length.
func TestClock_AnOutageOfAllIsElapsedTime(t *testing.T) {
	for wrong := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := &clocks{off: make([]time.Duration, 3)}
			now, wall := c.leads(t).read(true)
			time.Sleep(time.Hour)
			c.off[wrong] = 5 * time.Hour
			clock := NewClock(c.config())
			c.silent, c.until = map[int]bool{1: true, 2: true}, time.Now().Add(time.Second)
			clock.Ready(t.Context())
			clock.begin(now, wall, true)
			then, wall := clock.read(true)
			near(t, "elapsed", time.Duration(then-now)*time.Millisecond, time.Hour+time.Second, 20*time.Millisecond)
			near(t, "wall", time.Duration(wall-time.Now().UnixMilli())*time.Millisecond, 0, 0)
		})
	}
}

func TestClock_ReadyDoesNotWaitForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &clocks{off: make([]time.Duration, 3), silent: map[int]bool{1: true, 2: true}}
		clock := NewClock(c.config())
		begin := time.Now()
		clock.Ready(t.Context())
		near(t, "waited", time.Since(begin), readyWait, 0)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		clock.Ready(ctx)
		near(t, "waited", time.Since(begin), readyWait, 0)
	})
}

// Before version 2, a leader with a wrong clock could leave the state's time in the future.
func TestClock_AStateFromTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := time.Now().Add(2 * time.Hour).UnixMilli()
		clock := NewClock(ClockConfig{})
		clock.begin(ahead, ahead, true)
		now, wall := clock.read(true)
		if now != ahead || wall != time.Now().UnixMilli() {
			t.Fatalf("elapsed %d ms off, wall %d ms off", now-ahead, wall-time.Now().UnixMilli())
		}
		elapsed, _ := after(clock, time.Minute)
		near(t, "elapsed", elapsed, time.Minute, 0)
	})
}

// The single time of version 1 is set from the wall clocks at the start of a term.
func TestClock_BeforeVersion2ThereIsOneTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &clocks{off: make([]time.Duration, 1)}
		clock := NewClock(c.config())
		clock.begin(0, 0, false)
		c.off[0] = time.Hour
		for range 20 {
			time.Sleep(time.Second)
			if now, wall := clock.read(false); now != wall || now > time.Now().Add(100*time.Millisecond).UnixMilli() {
				t.Fatalf("elapsed %d, wall %d", now, wall)
			}
		}
		now, _ := clock.read(false)
		clock.end()
		clock.begin(now, now, false)
		if now, wall := clock.read(false); now != wall || now != time.Now().Add(time.Hour).UnixMilli() {
			t.Fatalf("elapsed %d, wall %d", now, wall)
		}
	})
}
