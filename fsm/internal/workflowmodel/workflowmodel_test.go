package workflowmodel_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/workflowmodel"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

var (
	histories = flag.Uint64("histories", amount(400, 1500), "how many histories TestHistories generates")
	firstSeed = flag.Uint64("seed", 0, "the seed of the first history")
	failures  = flag.Int("failures", 1, "how many differences TestHistories reports before it stops")
)

// amount returns a number of histories for the default run or for a full one.
func amount(quick, full uint64) uint64 {
	if testrun.Nightly() {
		return full
	}
	return quick
}

// variable matches the IDs and numbers in a panic's text, which differ between equal faults.
var variable = regexp.MustCompile(`[0-9A-Z]{26}|[0-9a-f]{16,}|\d+`)

// run plays a history, and returns its first difference from the model. A panic of the state
// machine, a broken invariant and a ledger that does not balance are differences too.
func run(d *driver, play func()) *workflowmodel.Difference {
	catch := func(f func()) (found *workflowmodel.Difference) {
		defer func() {
			switch r := recover().(type) {
			case nil:
			case *workflowmodel.Difference:
				found = r
			default:
				text := fmt.Sprint(r)
				found = &workflowmodel.Difference{Round: len(d.history) - 1, Rule: variable.ReplaceAllString(text, "N"), Text: text}
			}
		}()
		f()
		return nil
	}
	stopped := catch(func() {
		d.begin()
		play()
		d.finish()
		check(d.Check())
		if d.invariants && d.script.Seed%(4*batch) == 0 {
			check(fsmtest.CompareColdReplica(d.log, 3))
		}
	})
	history := d.history
	if stopped != nil && len(history) > 0 { // its last round is incomplete
		stopped.Round, history = len(history)-1, history[:len(history)-1]
	}
	standing, found := workflowmodel.Check(history, d.maxReplays)
	switch {
	case found != nil:
		return found
	case stopped != nil:
		return stopped
	}
	return catch(func() {
		if standing != nil {
			d.ledger.balance(d, standing)
		}
		d.partlyJudged = standing == nil
		d.clear()
	})
}

// replay runs a script on a new node.
func replay(s *script, invariants bool, maxReplays int) (*driver, *workflowmodel.Difference) {
	d := newDriver(newNode(), s)
	defer func() { d.Close() }()
	d.invariants, d.maxReplays = invariants, maxReplays
	return d, run(d, func() {
		for rest := s.Actions; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Joined && !alone[rest[0].Verb] {
				n++
			}
			d.perform(rest[:n])
			rest = rest[n:]
		}
	})
}

// transcript shows the rounds of a history up to a difference.
func transcript(h workflowmodel.History, found *workflowmodel.Difference) string {
	var b strings.Builder
	var leases []workflowmodel.Grant
	for i, r := range h {
		if found.Round >= 0 && i > found.Round {
			break
		}
		fmt.Fprintf(&b, "%3d", i)
		if len(r.Commands) == 0 {
			b.WriteString(" time passes;")
		}
		for _, c := range r.Commands {
			if c.Job == "" && c.Name == "" && c.Submit == nil {
				c.Job, c.Step = leases[c.Lease].Job, fmt.Sprintf("%s[%d]", leases[c.Lease].Step, leases[c.Lease].Shard)
			}
			fmt.Fprintf(&b, " %s", strings.Join(strings.Fields(fmt.Sprintln(c.Verb, c.Job, c.Step, c.Name)), " "))
			if v, ok := c.Value.(map[string]any); ok {
				fmt.Fprintf(&b, " = %v", v["v"])
			}
			b.WriteString(map[bool]string{true: ";", false: " (rejected);"}[c.Accepted])
		}
		for _, grants := range r.Grants {
			for _, g := range grants {
				leases = append(leases, g)
				fmt.Fprintf(&b, " > %s %s[%d]", g.Job, g.Step, g.Shard)
			}
		}
		for _, j := range r.Jobs {
			fmt.Fprintf(&b, " | %s %s", j.Job, j.State)
		}
		b.WriteByte('\n')
	}
	return b.String() + found.Error()
}

const saveScript = "save this script in testdata to keep it as a test:"

// TestHistories compares the state machine with the model on generated histories.
func TestHistories(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the heap is small
	var n *node
	failed, partlyJudged, rounds := 0, 0, 0
	for seed := *firstSeed; seed < *firstSeed+*histories && failed < *failures; seed++ {
		if n == nil {
			n = newNode()
		}
		g := newGenerator(seed)
		d := newDriver(n, g.script)
		d.invariants = seed%batch == 0 // a check reads the whole store, which is smallest then
		found := run(d, func() { g.play(d) })
		rounds += len(d.history)
		if found != nil || (seed+1)%batch == 0 {
			n.Close()
			n = nil
		}
		if d.partlyJudged {
			partlyJudged++
		}
		if found == nil {
			continue
		}
		failed++
		s := g.script
		for _, invariants := range []bool{false, true} {
			if _, again := replay(s, invariants, 30); again != nil {
				small := shrink(s, again.Rule, invariants)
				if sd, still := replay(small, true, d.maxReplays); still != nil {
					s = small
					d = sd
					found = still
				}
				break
			}
		}
		t.Errorf("%s\n%s\n%s", saveScript, s, transcript(d.history, found))
	}
	if n != nil {
		n.Close()
	}
	t.Logf("%d rounds, %d histories with a difference, %d judged only up to a purge", rounds, failed, partlyJudged)
}

// TestScripts replays the histories that once showed a fault.
func TestScripts(t *testing.T) {
	for _, name := range must(filepath.Glob("testdata/*.txt")) {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txt"), func(t *testing.T) {
			s, err := parseScript(string(must(os.ReadFile(name))))
			if err != nil {
				t.Fatal(err)
			}
			if d, found := replay(s, true, 2000); found != nil {
				t.Errorf("\n%s", transcript(d.history, found))
			}
		})
	}
}
