package benchlib

import (
	"crypto/rand"
	"encoding/base64"
	"sync/atomic"
	"time"
)

// Fanfold's client has the same values.
const (
	FleetSlots     = 8 // of each worker
	FleetRetention = 10 * time.Second

	fleetClients  = 256
	fleetWorkers  = 125
	fleetBacklog  = 1500
	fleetTaskTime = 20 * time.Millisecond
	fleetSpan     = 15 * time.Second
)

// Fleet is W9. Separate clients submit single tasks as fast as separate workers finish them. The
// measurement starts when the first task expires. Clients and workers end with the process.
type Fleet struct {
	// Client opens a connection, and returns a function that submits a task through it.
	Client func() func(Task) error
	// Worker starts a worker with connections of its own, whose tasks call handle.
	Worker func(handle func())
	// Warm, if set, runs in the middle of the warm-up.
	Warm func()
}

// Run runs the workload.
func (f Fleet) Run() M {
	unfinished := make(chan struct{}, fleetBacklog)
	var done atomic.Int64
	for range fleetWorkers {
		f.Worker(func() {
			time.Sleep(fleetTaskTime)
			done.Add(1)
			select {
			case <-unfinished:
			default: // a task has run twice
			}
		})
		time.Sleep(time.Second / fleetWorkers) // or all workers would poll at the same moment
	}
	submits := make([]func(Task) error, fleetClients)
	for i := range submits {
		submits[i] = f.Client()
	}
	for _, submit := range submits {
		go func() {
			for {
				unfinished <- struct{}{}
				Must(submit(RandomTask()))
			}
		}()
	}
	if f.Warm != nil {
		time.AfterFunc(FleetRetention/2, f.Warm)
	}
	time.Sleep(FleetRetention)
	before, started := done.Load(), time.Now()
	time.Sleep(fleetSpan)
	rate := float64(done.Load()-before) / time.Since(started).Seconds()
	return M{"fleet_per_s": R(rate), "slots": fleetWorkers * FleetSlots}
}

// RandomTask returns a task with about 1 KB of JSON that does not compress.
func RandomTask() Task {
	var random [720]byte
	rand.Read(random[:])
	return Task{Kind: "steady", Pad: base64.StdEncoding.EncodeToString(random[:])}
}
