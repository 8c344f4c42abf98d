package simulation

import (
	"context"
	"fmt"
	"time"
)

// scenario returns the plan that Writes crashes at every write. It mixes several kinds of work, and
// partitions one node for long enough that it needs a snapshot. Its log is so short that flushes
// and compactions happen constantly.
func scenario(seed uint64) (Plan, error) {
	p, err := Generate(TierCluster, seed)
	if err != nil {
		return p, err
	}
	p.Threshold = 5
	p.Trailing = 1
	p.Sync = 0
	p.Load = 12 * time.Second
	p.Ops, p.Faults = nil, []Fault{{At: 2 * time.Second, For: 6 * time.Second, Kind: "partition", Node: 2}}
	for i, kind := range []string{"chain", "map", "schedule", "unique", "twice", "chain"} {
		p.Ops = append(p.Ops, Op{ID: i, At: time.Duration(1+i) * 1500 * time.Millisecond, Kind: kind, N: 4})
	}
	for i := range p.Clocks {
		p.Clocks[i] = 0
	}
	return p, nil
}

// Writes reruns one scenario with a power failure before and after each write of each node. Every
// run must recover without loss. Only every step-th write is tested.
func (c *Campaign) Writes(ctx context.Context, step int) (*Totals, error) {
	t := c.totals()
	begin := time.Now()
	defer func() { t.Real = time.Since(begin) }()
	p, err := scenario(c.First)
	if err != nil {
		return t, err
	}
	whole, err := c.Runner.Run(ctx, p)
	if err != nil {
		return t, err
	}
	t.add(whole)
	if whole.Failed() {
		return t, fmt.Errorf("the scenario fails without a crash: %s", whole.Why())
	}
	c.note("disk writes in the scenario, by node: %v", whole.Writes)
	for node, writes := range whole.Writes {
		for write := 1; write <= writes; write += step {
			for _, after := range []bool{false, true} {
				p.Crash = &CrashAt{Node: node, Write: write, After: after}
				if err := c.crash(ctx, t, p); err != nil {
					return t, err
				}
				if c.Stop > 0 && t.Failed >= c.Stop {
					return t, nil
				}
			}
		}
		c.note("node %d: %d runs, %d failed", node, t.Seeds, t.Failed)
	}
	return t, nil
}

// OneWrite is one run of Writes.
func (c *Campaign) OneWrite(ctx context.Context, crash string) (*Totals, error) {
	t := c.totals()
	p, err := scenario(c.First)
	if err == nil {
		p.Crash, err = parseCrash(crash)
	}
	if err != nil {
		return t, err
	}
	return t, c.crash(ctx, t, p)
}

// crash runs a plan with a planned crash, and adds the result to t.
func (c *Campaign) crash(ctx context.Context, t *Totals, p Plan) error {
	r, err := c.Runner.Run(ctx, p)
	if err != nil {
		return err
	}
	t.add(r)
	if r.Failed() {
		c.note("crash %s: %s", p.Crash, r.Why())
		t.Failures = append(t.Failures, Failure{
			Seed: c.First, Why: r.Why(), Seeds: t.Seeds, Result: r,
			Again: fmt.Sprintf("sim --writes --first %d --crash %s", c.First, p.Crash),
		})
	}
	return nil
}
