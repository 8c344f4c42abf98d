package simulation

import (
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// Plan is the complete input of a simulation. The same seed and tier give the same plan.
type Plan struct {
	Tier  string `json:"tier"`
	Seed  uint64 `json:"seed"`
	Nodes int    `json:"nodes"`
	// NonVoters is how many of the nodes, the last ones, join the cluster and are never promoted.
	NonVoters int `json:"non_voters,omitempty"`
	Workers   int `json:"workers"`
	Slots     int `json:"slots"` // of each worker
	// LeaseTTL is how long the cluster waits for a silent worker.
	LeaseTTL time.Duration `json:"lease_ttl"`
	// Threshold is the number of entries between state flushes. Trailing is the number of entries
	// that compaction keeps.
	Threshold uint64 `json:"threshold"`
	Trailing  uint64 `json:"trailing"`
	// Sync is the maximum latency of a log sync.
	Sync time.Duration `json:"sync"`
	// Load is the duration of operations and faults. Then all faults are healed, and all jobs must
	// finish.
	Load   time.Duration `json:"load"`
	Ops    []Op          `json:"ops"`
	Faults []Fault       `json:"faults"`
	// Clocks holds the initial offset of each node's wall clock.
	Clocks []time.Duration `json:"clocks"`
	// Crash, if set, cuts a node's power at one of its writes. It does not come from the seed; see
	// Campaign.Writes.
	Crash *CrashAt `json:"crash,omitempty"`
}

func (p *Plan) voters() int { return p.Nodes - p.NonVoters }

// Op is a client operation.
type Op struct {
	ID   int           `json:"id"`
	At   time.Duration `json:"at"`
	Kind string        `json:"kind"`
	N    int           `json:"n"` // size, such as the number of items
	// Pause is the delay before the operation's second action, such as a cancellation.
	Pause time.Duration `json:"pause"`
}

// Fault is a planned fault.
type Fault struct {
	ID   int           `json:"id"`
	At   time.Duration `json:"at"`
	For  time.Duration `json:"for"`
	Kind string        `json:"kind"`
	Node int           `json:"node"` // index of the node, worker or client
	Peer int           `json:"peer"`
	N    int           `json:"n"` // intensity from 0 to 99, interpreted by kind
}

// CrashAt is a power failure just before or after a node's Nth write, counted from its first start.
type CrashAt struct {
	Node  int  `json:"node"`
	Write int  `json:"write"`
	After bool `json:"after"`
}

// faultPercent is the percentage of plans in which a kind of fault is enabled.
const faultPercent = 25

// Generate makes the plan of a seed.
func Generate(tier string, seed uint64) (Plan, error) {
	r := rand.New(rand.NewPCG(seed, 0x5eed))
	p := Plan{Tier: tier, Seed: seed, Nodes: 3, Workers: 3, Load: 20 * time.Second}
	var ops, faults []string
	switch tier {
	case TierCluster:
		ops, faults = clusterOps, clusterFaults
	case TierLarge:
		ops, faults = clusterOps, largeFaults
		p.Nodes, p.NonVoters = 6, 1
	case TierCore:
		ops, faults = coreOps, coreFaults
		p.Load = 5 * time.Second
	default:
		return p, fmt.Errorf("unknown tier %q: use one of %v", tier, Tiers)
	}
	p.Slots = 1 + r.IntN(4)
	p.LeaseTTL = []time.Duration{time.Second, 2 * time.Second, 5 * time.Second}[r.IntN(3)]
	if tier == TierCore {
		p.LeaseTTL = time.Second
	}
	p.Threshold, p.Trailing = 8192, 20480
	if r.IntN(100) < 50 {
		p.Threshold, p.Trailing = 4+r.Uint64N(30), 1+r.Uint64N(8)
	}
	p.Sync = time.Duration(r.IntN(4)) * time.Millisecond
	p.Clocks = make([]time.Duration, p.Nodes)
	if chance(r, faultPercent) {
		for i := range p.Clocks {
			p.Clocks[i] = between(r, -3*time.Second, 3*time.Second)
		}
	}
	for _, kind := range ops {
		if chance(r, 50) {
			for range 1 + r.IntN(3) {
				p.Ops = append(p.Ops, Op{ID: len(p.Ops), At: between(r, 0, p.Load*3/4), Kind: kind, N: 1 + r.IntN(8), Pause: between(r, 0, 4*time.Second)})
			}
		}
	}
	if len(p.Ops) == 0 {
		p.Ops = []Op{{Kind: ops[r.IntN(len(ops))], N: 4}}
	}
	for _, kind := range faults {
		if chance(r, faultPercent) {
			for range 1 + r.IntN(3) {
				p.Faults = append(p.Faults, Fault{
					ID: len(p.Faults), At: between(r, 0, p.Load), For: between(r, 50*time.Millisecond, 6*time.Second), Kind: kind,
					Node: r.IntN(p.Nodes), Peer: r.IntN(p.Nodes), N: r.IntN(100),
				})
			}
		}
	}
	slices.SortStableFunc(p.Ops, func(a, b Op) int { return int(a.At - b.At) })
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return int(a.At - b.At) })
	return p, nil
}

func chance(r *rand.Rand, percent int) bool { return r.IntN(100) < percent }

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return (least + time.Duration(r.Int64N(int64(most-least)+1))).Truncate(time.Millisecond)
}

// newRand returns an independent random source for one purpose. Its values depend only on the seed
// and the purpose, so removing parts of a plan does not change the outcomes of the rest.
func newRand(seed uint64, purpose string) *rand.Rand {
	h := fnv.New64a()
	_, _ = io.WriteString(h, purpose)
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

func purpose(what string, n int) string { return what + strconv.Itoa(n) }
