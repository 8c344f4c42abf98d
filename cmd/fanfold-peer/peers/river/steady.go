package main

import (
	"time"

	"github.com/riverqueue/river"
	b "peers/benchlib"
)

const (
	steadyClients   = 256
	steadySlots     = 1000
	steadyBacklog   = 1500
	steadyTaskTime  = 20 * time.Millisecond
	steadyRetention = 20 * time.Second
	steadySpan      = 30 * time.Second
)

// unfinished has an element for each task of W8 whose handler has not returned.
var unfinished = make(chan struct{}, steadyBacklog)

// w8 is the steady state. Its clients end with the process.
func w8() b.M {
	defer start(func(cfg *river.Config) {
		cfg.Queues[river.QueueDefault] = river.QueueConfig{MaxWorkers: steadySlots}
		cfg.CompletedJobRetentionPeriod = steadyRetention
	})()
	for range steadyClients {
		go submitSteadily()
	}
	time.Sleep(steadyRetention)
	before := done.Load()
	time.Sleep(steadySpan)
	return b.M{"steady_per_s": b.R(float64(done.Load()-before) / steadySpan.Seconds()), "slots": steadySlots}
}

func submitSteadily() {
	for {
		unfinished <- struct{}{}
		_, err := cl.Insert(ctx, Args{b.RandomTask()}, nil)
		b.Must(err)
	}
}
