package fsm

import (
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/view"
)

// These names let the API server diagnose jobs and namespaces.
type (
	// Explanation says why a task is not done.
	Explanation = view.Explanation
	// WaitingRoute describes the waiting tasks of one name and version in a queue.
	WaitingRoute = view.WaitingRoute
	// WaitingTask is the first task of a lane.
	WaitingTask = view.WaitingTask
	// Subject is a task, with the top-level job that it is part of.
	Subject = view.Subject
	// LongAttempt is an attempt that has run for long, or that should have stopped.
	LongAttempt = view.LongAttempt
	// LostWorker describes a session that ended without a graceful shutdown.
	LostWorker = meter.LostWorker
	// LostTask is a task that a lost worker held.
	LostTask = meter.LostTask
)

const (
	// MaxChain limits the length of View.Chain.
	MaxChain = view.MaxChain
	// WhyDeadlock is the code of jobs that wait for each other.
	WhyDeadlock = view.WhyDeadlock
)

// Deadlock is the last reason of a chain that leads back to one of its jobs.
func Deadlock(job string) Reason { return view.Deadlock(job) }

// ChainCut is the last reason of a chain that is too long to follow further than a job.
func ChainCut(job string) Reason { return view.ChainCut(job) }
