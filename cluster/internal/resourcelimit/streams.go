package resourcelimit

import "sync"

// Caller is a kind of caller that keeps a request open.
type Caller int

const (
	Worker Caller = iota
	Client        // waits for jobs
	// A Submitter keeps its stream only to save time, and submits without one when it is rejected.
	Submitter
	// A ResumingWorker has a session. It keeps its old stream until the new one is attached, or has
	// given up its place between two polls, and must not lose its tasks to newcomers.
	ResumingWorker
)

// Streams limits the streams and long polls. Neither workers nor clients may take the last eighth:
// otherwise clients that wait for jobs could lock out the workers that would run them. Submitters
// get a place only while half of them are free. Resuming workers may exceed the limit by a
// sixteenth, for which the plan's connections and memory have room.
type Streams struct {
	limit int

	mu      sync.Mutex // guards what follows
	open    [3]int     // by Caller
	refused uint64
}

// NewStreams enforces the limit of a plan.
func NewStreams(p Plan) *Streams { return &Streams{limit: p.Streams} }

// Open counts a stream and reports true, unless there is no room. The caller must then call Close.
func (s *Streams) Open(c Caller) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasRoom(c) {
		if c != Submitter {
			s.refused++
		}
		return false
	}
	s.open[c.countsAs()]++
	return true
}

func (s *Streams) hasRoom(c Caller) bool {
	share, spare, total := s.limit-s.limit/8, 0, s.total()
	switch c {
	case Submitter:
		return total < s.limit/2
	case ResumingWorker:
		spare = s.limit/16 + 1
	case Client: // workers beyond their share use the spare places, not those of the clients
		total -= max(0, s.open[Worker]+s.open[Submitter]-share)
	}
	return total < s.limit+spare && s.open[c.countsAs()]+s.open[Submitter] < share+spare
}

func (c Caller) countsAs() Caller {
	if c == ResumingWorker {
		return Worker
	}
	return c
}

func (s *Streams) total() int { return s.open[Worker] + s.open[Client] + s.open[Submitter] }

// Close ends a stream that Open has counted.
func (s *Streams) Close(c Caller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[c.countsAs()]--
}

// Clients returns the number of streams and polls of clients that wait for jobs.
func (s *Streams) Clients() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open[Client]
}

// Usage returns the number of open streams, their limit, and how many were rejected.
func (s *Streams) Usage() (open, limit, refused uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return uint64(s.total()), uint64(s.limit), s.refused
}
