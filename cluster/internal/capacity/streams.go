package capacity

import "sync"

// Caller is a kind of caller that keeps a request open.
type Caller int

const (
	Worker Caller = iota
	Client
)

// Streams limits the streams and long polls. Neither kind of caller may take the last eighth:
// otherwise clients that wait for jobs could lock out the workers that would run them.
type Streams struct {
	limit int

	mu      sync.Mutex // guards what follows
	open    [2]int     // by Caller
	refused uint64
}

// NewStreams enforces the limit of a plan.
func NewStreams(p Plan) *Streams { return &Streams{limit: p.Streams} }

// Open counts a stream and reports true, unless there is no room. The caller must then call Close.
func (s *Streams) Open(c Caller) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[Worker]+s.open[Client] >= s.limit || s.open[c] >= s.limit-s.limit/8 {
		s.refused++
		return false
	}
	s.open[c]++
	return true
}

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
	return uint64(s.open[Worker] + s.open[Client]), uint64(s.limit), s.refused
}
