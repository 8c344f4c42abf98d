package boottime

import (
	"testing"
	"testing/synctest"
	"time"
)

// sleeper is a machine that can be suspended. Its monotonic clock then stops, while its wall clock
// and suspended time advance.
type sleeper struct {
	passed, slept time.Duration
	asked         int
}

func (s *sleeper) asleep() time.Duration { s.asked++; return s.slept }

func (s *sleeper) read(c *clock) time.Duration {
	return c.read(int64(s.passed+s.slept), s.passed)
}

func TestNow_CountsTheSleepOfTheMachine(t *testing.T) {
	s := &sleeper{passed: time.Hour}
	c := clock{asleep: s.asleep}
	before := s.read(&c)
	s.passed += time.Second
	s.slept += time.Minute
	s.passed += time.Second
	if got, want := s.read(&c)-before, time.Minute+2*time.Second; got != want {
		t.Errorf("%v have passed, want %v", got, want)
	}
	s.slept += time.Hour
	if got, want := s.read(&c)-before, time.Hour+time.Minute+2*time.Second; got != want {
		t.Errorf("%v have passed, want %v", got, want)
	}
	s.asked = 0
	for range 100 {
		s.passed += time.Second
		s.read(&c)
	}
	if s.asked != 0 {
		t.Errorf("the system was asked %d times about a sleep that there was not", s.asked)
	}
}

func TestNow_ClocksThatAreReadInTurnMakeNoSleep(t *testing.T) {
	s := &sleeper{slept: time.Hour}
	c := clock{asleep: s.asleep}
	before := s.read(&c)
	for i := range 100 { // the wall clock is stepped, so the system is queried each time
		s.slept = time.Hour - time.Duration(i%7)*time.Millisecond
		if got := c.read(int64(i)*int64(time.Hour), s.passed); got != before {
			t.Fatalf("%v have passed while nothing did", got-before)
		}
	}
}

func TestNow_IsTheBubbles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := Now()
		time.Sleep(time.Hour)
		if got := Now() - before; got != time.Hour {
			t.Errorf("%v have passed, want 1h", got)
		}
	})
}

func TestAsleep_IsTheSameWhileTheMachineIsAwake(t *testing.T) {
	first := asleep()
	for range 1000 {
		if moved := asleep() - first; moved >= minSuspend || moved <= -minSuspend {
			t.Fatalf("it has moved by %v", moved)
		}
	}
}

func BenchmarkNow(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		Now()
	}
}
