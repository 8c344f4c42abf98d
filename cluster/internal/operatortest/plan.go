package operatortest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Plan is what a run does. It names machines by role, because the seed does not decide elections.
type Plan struct {
	Seed uint64
	// ShortLog makes nodes keep only a few log entries, so that they catch up by snapshot.
	// Otherwise they catch up from the log, and their flushed state is far behind it.
	ShortLog bool
	Steps    []Step
}

// Step is a procedure, and the fault that interrupts it.
type Step struct {
	Procedure Procedure
	Subject   int // selects the member that the procedure is about
	// Absence, if not 0, makes a machine lose power beforehand, and miss this many procedures. The
	// victim of a fault seldom stays away, because its own procedure tends to need it.
	Absence int
	Fault   Fault
	Slip    Slip // "" for none
}

// Procedure names a procedure of the manual.
type Procedure string

// The procedures. Grow can only be the first of a plan.
const (
	Grow         Procedure = "grow from one node"
	Add          Procedure = "add a node"
	Replace      Procedure = "replace a failed node"
	Remove       Procedure = "remove a node"
	LoseDisk     Procedure = "replace a lost disk"
	Maintain     Procedure = "stop a node for maintenance"
	Move         Procedure = "change an address"
	MoveAll      Procedure = "change all addresses"
	Renew        Procedure = "renew the certificates"
	RotateCA     Procedure = "replace the CA"
	RotateTokens Procedure = "replace the tokens"
	RestoreAll   Procedure = "back up and restore all nodes"
	RestoreOne   Procedure = "back up and restore one node"
)

// FaultKind is a way in which a machine fails.
type FaultKind string

// The kinds of faults.
const (
	Kill      FaultKind = "kill"       // the process dies, and its connections are closed
	Freeze    FaultKind = "freeze"     // the process is silent, but its ports accept connections
	Cut       FaultKind = "cut"        // all packets are dropped
	PowerLoss FaultKind = "power loss" // the process dies silently, and unsynced writes are lost
)

// Victim says which machine fails.
type Victim string

// The victims.
const (
	Leader   Victim = "the leader"
	Subject  Victim = "the subject"
	Anyone   Victim = "any machine"
	Everyone Victim = "all machines" // they return one by one, with those that had failed before
)

// Fault is a failure during a procedure. While the other machines have a majority, it does not end
// before they have served a client, so its end cannot hide an outage.
type Fault struct {
	Kind   FaultKind
	Victim Victim
	// Moment, from 0 to 1, is how far the procedure has come.
	Moment float64
	// Duration is the least time until the machine is repaired.
	Duration time.Duration
	// Procedures is how many procedures, from this one on, must finish without the machine. It is
	// repaired earlier if one of them needs it.
	Procedures int
}

const (
	stepsPerPlan = 6
	// With fewer than minVoters, a lost disk is the loss of the majority.
	minVoters = 3
	maxVoters = 5
)

// NewPlan draws a plan.
func NewPlan(seed uint64) Plan {
	random := rand.New(rand.NewPCG(seed, 0))
	slips := rand.New(rand.NewPCG(seed, 2))
	plan := Plan{Seed: seed, ShortLog: random.IntN(2) == 0}
	voters := minVoters
	allBackAt := 0 // the first step at which no machine is still down
	for at := range stepsPerPlan {
		degraded := at < allBackAt
		step := Step{
			Procedure: drawProcedure(random, voters, degraded),
			Subject:   random.IntN(60), // divisible by any number of voters
		}
		if at == 0 && random.IntN(4) == 0 {
			step.Procedure = Grow
		}
		switch step.Procedure {
		case Add:
			voters++
			if !degraded {
				step.Absence = oneOf(random, 0, 2, 3, 5)
			}
		case Remove:
			voters--
		}
		step.Slip = oneOf(slips, slipsOf(step.Procedure)...)
		step.Fault = drawFault(random, degraded || step.Absence > 0)
		allBackAt = max(allBackAt, at+step.Absence, at+step.Fault.Procedures)
		if step.Fault.Victim == Everyone {
			allBackAt = 0
		}
		plan.Steps = append(plan.Steps, step)
	}
	return plan
}

func (p Plan) withoutSlips() Plan {
	p.Steps = slices.Clone(p.Steps)
	for i := range p.Steps {
		p.Steps[i].Slip = ""
	}
	return p
}

func drawProcedure(random *rand.Rand, voters int, degraded bool) Procedure {
	var resize []Procedure
	if voters < maxVoters {
		resize = append(resize, Add)
	}
	if voters > minVoters {
		resize = append(resize, Remove, Remove)
	}
	// A machine that is down should miss changes of the members, and return with a wrong list.
	if random.IntN(5) == 0 || (degraded && random.IntN(2) == 0) {
		return oneOf(random, resize...)
	}
	return oneOf(random, Replace, Replace, LoseDisk, LoseDisk, Maintain, Move, Move, MoveAll,
		Renew, RotateCA, RotateTokens, RestoreAll, RestoreOne)
}

func drawFault(random *rand.Rand, degraded bool) Fault {
	fault := Fault{
		Kind:     oneOf(random, Kill, Freeze, Cut, PowerLoss),
		Victim:   oneOf(random, Leader, Leader, Subject, Anyone),
		Moment:   random.Float64(),
		Duration: oneOf(random, 0, time.Second, 3*time.Second, 12*time.Second, maxOutage+5*time.Second),
	}
	switch {
	case random.IntN(16) == 0 || (degraded && random.IntN(4) == 0):
		fault.Kind = PowerLoss
		fault.Victim = Everyone
		fault.Duration = time.Second
		fault.Moment = oneOf(random, fault.Moment, 1) // what has just succeeded may not be flushed
	case degraded:
		fault.Procedures = oneOf(random, 0, 1)
	default:
		fault.Procedures = oneOf(random, 0, 0, 1, 1, 3, 5)
	}
	return fault
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (p Plan) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "seed %d, short log: %t", p.Seed, p.ShortLog)
	for _, step := range p.Steps {
		if step.Absence > 0 {
			fmt.Fprintf(&text, "\na machine goes down for %d procedures", step.Absence)
		}
		f := step.Fault
		fmt.Fprintf(&text, "\n%s: %s of %s at %.0f%%, for %v and %d procedures",
			step.Procedure, f.Kind, f.Victim, 100*f.Moment, f.Duration, f.Procedures)
		if step.Slip != "" {
			fmt.Fprintf(&text, "; %s", step.Slip)
		}
	}
	return text.String()
}
