package nodestats

// A worker is to blame for its failures only if another succeeds meanwhile. The times at which
// attempts end do not show that: at both ends of an outage, successes and failures that were under
// way overlap. So the evidence is an alternation: the worker fails, then an attempt starts and
// succeeds elsewhere, and then one starts and fails on the worker again.

// streak follows a session's consecutive failures of one kind of task. Times are elapsed time.
type streak struct {
	firstMS      int64 // of its first failure, which identifies it
	failedMS     int64 // the failure with which the next alternation begins
	succeededMS  int64 // the end of a successful attempt that started after that; 0: none yet
	alternations uint64
}

// Span is the start and the end of an attempt, in elapsed time.
type Span struct{ StartMS, EndMS int64 }

// AddToStreak notes a failed attempt on m's route, by a session whose failures began at firstMS.
func (ms *Meters) AddToStreak(m *Meter, session uint64, kind uint32, firstMS int64, failed Span) {
	if ms.streaks == nil {
		ms.streaks = map[uint64]map[uint32]streak{}
	}
	if ms.streaks[session] == nil {
		ms.streaks[session] = map[uint32]streak{}
	}
	s := ms.streaks[session][kind]
	if s.firstMS != firstMS {
		s = streak{firstMS: firstMS, failedMS: failed.EndMS}
	}
	// A success of its own would have ended the streak, so this one is another worker's.
	if s.succeededMS == 0 && m.LastSuccess.StartMS > s.failedMS {
		s.succeededMS = m.LastSuccess.EndMS
	}
	if s.succeededMS != 0 && failed.StartMS >= s.succeededMS {
		s = streak{firstMS: firstMS, failedMS: failed.EndMS, alternations: s.alternations + 1}
	}
	ms.streaks[session][kind] = s
}

// Alternations returns how often others succeeded between the failures of a session since firstMS.
func (ms *Meters) Alternations(session uint64, kind uint32, firstMS int64) uint64 {
	if s := ms.streaks[session][kind]; s.firstMS == firstMS {
		return s.alternations
	}
	return 0
}

// EndStreaks forgets a session.
func (ms *Meters) EndStreaks(session uint64) { delete(ms.streaks, session) }
