// Package history records the client history: the start, end and outcome of every
// call. The checkers compare it with the committed log (package committedlog).
package history

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"time"
)

// Outcome is what a client knows after a call.
type Outcome string

const (
	OK      Outcome = "ok"
	Fail    Outcome = "fail"    // it certainly did not happen
	Unknown Outcome = "unknown" // it may have happened, or may still happen
)

// Op is one call of one client.
type Op struct {
	Client  string        `json:"client"`
	Kind    string        `json:"kind"` // submit, await, read, cancel ...
	Key     string        `json:"key,omitempty"`
	Value   string        `json:"value,omitempty"`
	Begin   time.Duration `json:"begin"` // since the run began, on one monotonic clock
	End     time.Duration `json:"end"`
	Outcome Outcome       `json:"outcome"`
	Error   string        `json:"error,omitempty"`

	Answer string `json:"answer,omitempty"` // the reply if Value is the request, or a node's error code

	// Node and Index are set for calls that were sent to one particular node.

	Node  string `json:"node,omitempty"`
	Index uint64 `json:"index,omitempty"` // log index that the reply reflects
}

// Recorder gathers the operations of one run. Its methods are safe for concurrent use.
type Recorder struct {
	start time.Time

	mu  sync.Mutex
	ops []Op
	out *bufio.Writer
	f   *os.File
	err error
}

// Create starts a history file with one JSON object per line. The time of the call is time zero.
func Create(path string) (*Recorder, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return &Recorder{start: time.Now(), f: f, out: bufio.NewWriter(f)}, nil
}

// Now is the time since the run began.
func (r *Recorder) Now() time.Duration { return time.Since(r.start) }

// Start is when the run began.
func (r *Recorder) Start() time.Time { return r.start }

// Add records an operation that has ended.
func (r *Recorder) Add(op Op) {
	line, err := json.Marshal(op)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ops = append(r.ops, op)
	if err == nil {
		_, err = r.out.Write(append(line, '\n'))
	}
	r.err = errors.Join(r.err, err)
}

// Ops returns the operations so far, in order of completion.
func (r *Recorder) Ops() []Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ops[:len(r.ops):len(r.ops)]
}

// Close flushes and closes the file.
func (r *Recorder) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(r.err, r.out.Flush(), r.f.Close())
}
