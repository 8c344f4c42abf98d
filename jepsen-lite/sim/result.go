package sim

import (
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/evidence"
)

// Tiers lists the names of the tiers.
var Tiers = []string{TierCore, TierCluster}

// A tier selects how much of the real system a simulation includes.
const (
	TierCore    = "core"    // engines and state machines over a simulated Raft
	TierCluster = "cluster" // whole nodes, workers and clients
)

// Result is the outcome of one plan.
type Result struct {
	Plan Plan `json:"plan"`
	// Broken holds the violated invariants. Later ones may be consequences of the first.
	Broken []evidence.Verdict `json:"broken,omitempty"`
	// Error says why the plan could not be run or checked, such as a panic or a hang.
	Error string `json:"error,omitempty"`

	Virtual time.Duration  `json:"virtual"` // simulated time
	CPU     time.Duration  `json:"cpu"`     // CPU time used
	Entries int            `json:"entries"` // in the log
	Ops     int            `json:"ops"`     // calls of clients
	Fired   map[string]int `json:"fired,omitempty"`
	Writes  []int          `json:"writes"` // disk writes, by node

	Submissions evidence.Submissions `json:"submissions"`
	// Digest is a hash of the log, for comparing two runs of a plan.
	Digest string `json:"digest"`
	// Checked counts the cases checked, by invariant.
	Checked map[string]int `json:"checked,omitempty"`
}

// Failed reports whether the plan violated an invariant or ended in an error.
func (r *Result) Failed() bool { return len(r.Broken) > 0 || r.Error != "" }

// Why describes the first violation or the error.
func (r *Result) Why() string {
	switch {
	case len(r.Broken) > 0:
		v := r.Broken[0]
		if len(v.Violations) > 0 {
			return v.ID + ": " + v.Violations[0]
		}
		return v.ID
	default:
		return r.Error
	}
}
