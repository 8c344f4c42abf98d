package capacity

import "sync"

// Caller is a kind of caller that keeps a request open.
type Caller int

const (
	Worker Caller = iota
	Client        // waits for jobs
	// A Submitter keeps its stream only to save time, and submits without one when it is rejected.
	Submitter
)

// Streams limits the streams and long polls. Neither workers nor clients may take the last eighth:
// otherwise clients that wait for jobs could lock out the workers that would run them. Submitters
// get a place only while half of them are free.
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
	switch {
	case c == Submitter && s.total() >= s.limit/2:
		return false
	case c != Submitter && (s.total() >= s.limit || s.open[c]+s.open[Submitter] >= s.limit-s.limit/8):
		s.refused++
		return false
	}
	s.open[c]++
	return true
}

func (s *Streams) total() int { return s.open[Worker] + s.open[Client] + s.open[Submitter] }

// Close ends a stream that Open has counted.
func (s *Streams) Close(c Caller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[c]--
}

// Usage returns the number of open streams, their limit, and how many were rejected.
func (s *Streams) Usage() (open, limit, refused uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return uint64(s.total()), uint64(s.limit), s.refused
}
