// Package flows runs the workflow workloads, W10 to W13, on any system. Fanfold and its peers share
// this code, so that all are loaded, timed and checked alike. The peers' modules reach it through
// symbolic links in peers/benchlib/flows, so it may import only the standard library.
package flows

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"sync/atomic"
)

// Kind is the shape of a workflow. Its value is the name under which a system registers it.
type Kind string

const (
	// Steps passes Input.ID through Length recorded steps, which run in the workflow's process.
	Steps Kind = "Steps"
	// Calls passes Input.ID through Length tasks in sequence, each of which any worker may run.
	Calls Kind = "Calls"
	// FanOut starts Width such tasks, with the arguments Input.ID+i, and adds up their results.
	FanOut Kind = "FanOut"
)

const (
	Length  = 5   // steps or tasks in a sequence
	Width   = 100 // tasks in a fan-out
	Workers = 4   // each has its own connections
	Slots   = 64  // of each worker
)

// Input is a workflow's input: about 1 KB of JSON. The padding is random, because a store that
// compresses would write almost nothing otherwise.
type Input struct {
	ID  int    `json:"id"`
	Pad string `json:"pad"`
}

// Client runs one workflow, and returns its result after the system has stored it. It must be safe
// for concurrent use.
type Client func(ctx context.Context, kind Kind, in Input) (int, error)

// System is a workflow engine whose workers are running in this process.
type System struct {
	// Connect returns a client that shares no connection with other clients.
	Connect func() (Client, error)
	// Saturating, if set, runs before the warm-up for the maximum rate. It lets a system whose
	// tuning trades latency for throughput have its best setting for each.
	Saturating func() error
	// Warmed, if set, runs after each warm-up.
	Warmed func() error
}

// executed counts the calls of Step.
var executed atomic.Int64

// Step is the body of every step and task.
func Step(n int) int {
	executed.Add(1)
	return n + 1
}

// lastID makes every result different, so that the result of another workflow is noticed.
var lastID atomic.Int64

func newInput() Input {
	var random [750]byte
	rand.Read(random[:])
	return Input{ID: int(lastID.Add(1)), Pad: base64.StdEncoding.EncodeToString(random[:])}
}

// steps returns how often one workflow calls Step.
func (k Kind) steps() int {
	if k == FanOut {
		return Width
	}
	return Length
}

// result returns the correct result of a workflow.
func (k Kind) result(in Input) int {
	if k == FanOut {
		return Width*in.ID + Width*(Width+1)/2
	}
	return in.ID + Length
}
