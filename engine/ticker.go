package engine

import (
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// stamp holds the times of an entry, in Unix milliseconds.
type stamp struct {
	nowMS, wallMS int64
	pastMS        int64 // the last complete millisecond; a timer that is due by then is not early
	twoTimes      bool  // the cluster has separate elapsed and wall times
}

func (e *Engine) stamp() (s stamp) {
	if e.outdated.Load() {
		return e.frozen
	}
	s.twoTimes = e.cfg.Machine.TwoTimes()
	now, ahead := e.cfg.Time.micros(s.twoTimes)
	s.nowMS, s.wallMS = now/1000, (now+ahead)/1000
	s.pastMS = past(now)
	return s
}

// past returns the last complete millisecond. Due times derive from stamps, which are rounded down,
// so comparing them with the current millisecond could fire a timer up to 1 ms early.
func past(nowUS int64) int64 { return (nowUS - 999) / 1000 }

// append appends the header of an entry to data.
func (s stamp) append(data []byte) []byte {
	if s.twoTimes {
		return fsm.AppendTimes(data, s.nowMS, s.wallMS)
	}
	return fsm.AppendHeader(data, s.nowMS)
}

// ahead returns the wall time minus the elapsed time.
func (s stamp) ahead() int64 {
	if s.twoTimes {
		return s.wallMS - s.nowMS
	}
	return 0
}

// dueTimes tracks when the state machine needs an entry: a timer falls due, or the last entry left
// work. Every entry fires the timers that are due by its stamp. A tick, which is an entry without
// commands, is therefore proposed only if no other entry will do that, or to record a step of the
// wall time.
type dueTimes struct {
	nextMS int64 // when the next timer is due, in elapsed time; 0 if there is none
	more   bool  // the newest result left work over
	owed   bool  // the state must learn the time, to count the silence of a session
	last   stamp // of the newest entry proposed
}

// clockEvery is the longest interval between checks for a step of the wall time. reliableClockEvery
// replaces it under Config.Reliable, where no clock is stepped.
const (
	clockEvery         = 5 * time.Second
	reliableClockEvery = time.Hour
)

// set records the next timer and the leftover work of the newest result.
func (d *dueTimes) set(nextMS int64, more bool) { d.nextMS, d.more = nextMS, more }

// stamped records that an entry with these times was proposed.
func (d *dueTimes) stamped(now stamp) {
	now.nowMS = max(now.nowMS, d.last.nowMS)
	d.last = now
	d.more, d.owed = false, false
}

// wantsTick reports whether an entry is needed now even if it is empty.
func (e *Engine) wantsTick(now stamp) bool {
	if e.suspended() {
		// Raft starts a term with entries that no state machine sees. Until one follows that it
		// does see, every node takes itself for stuck, and rejects backups.
		return e.proposed == 0
	}
	return e.due.wantsTick(now, len(e.inFlight))
}

func (d *dueTimes) wantsTick(now stamp, inFlight int) bool {
	if now.ahead() != d.last.ahead() {
		return true
	}
	if inFlight > 0 {
		return d.nextMS != 0 && now.pastMS >= d.nextMS && d.last.nowMS < d.nextMS
	}
	return d.more || d.owed || (d.nextMS != 0 && now.pastMS >= d.nextMS && now.nowMS > d.last.nowMS)
}

// wait returns the time until the next timer. If that is already due and an entry is in flight, the
// entry's result will wake the loop.
func (d *dueTimes) wait(nowUS int64, inFlight int, reliable bool) time.Duration {
	most := clockEvery
	if reliable {
		most = reliableClockEvery
	}
	if d.nextMS == 0 || (inFlight > 0 && past(nowUS) >= d.nextMS) {
		return most
	}
	return min(max(time.Duration(d.nextMS*1000+999-nowUS)*time.Microsecond, time.Millisecond), most)
}
