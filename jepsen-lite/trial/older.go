package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/inside"
	"github.com/fanfold/fanfold/jepsen-lite/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/timeline"
)

// chooseOlder builds the older release that an upgrade nemesis starts from. It rejects options that
// the release does not support.
func (t *trial) chooseOlder(ctx context.Context) error {
	var from []string
	for _, n := range t.nemeses {
		if n.From != "" {
			from = append(from, n.From)
		}
	}
	switch {
	case len(from) == 0:
		return nil
	case len(from) > 1:
		return errors.New("a cluster begins with one older program: name one upgrade")
	case t.Secure:
		return fmt.Errorf("the nodes of commit %s know no certificates: leave out what needs them", from[0])
	case t.breakable:
		return fmt.Errorf("the nodes of commit %s take no orders for faults inside them: leave these out", from[0])
	case t.work.Recent:
		return fmt.Errorf("the nodes of commit %s lack what the workload %s needs: take another", from[0], t.work.Name)
	}
	t.Note("building the program of commit %s", from[0])
	binary, err := inside.Older(ctx, from[0])
	if err != nil {
		return fmt.Errorf("the nodes need an older program: %w", err)
	}
	t.older = []string{binary}
	return nil
}

// upgradeGap is the longest availability gap allowed during an upgrade.
const upgradeGap = loadFactor * timeline.GapLeast

// steady checks that the cluster stayed available during an upgrade.
func (t *trial) steady(gaps []timeline.Gap) []evidence.Verdict {
	at := slices.IndexFunc(t.nemeses, func(n nemesis.Nemesis) bool { return n.From != "" })
	if at < 0 {
		return nil
	}
	v := evidence.Verdict{ID: "U2", Rule: fmt.Sprintf("while a cluster is upgraded, some operation succeeds in any %v", upgradeGap), Count: 1}
	for _, g := range gaps {
		if slices.Equal(g.Faults, []string{t.nemeses[at].Name}) && g.Length() > upgradeGap+t.evidence.Lag {
			v.Violate(fmt.Sprintf("nothing succeeded from %v to %v", g.Begin.Round(time.Millisecond), g.End.Round(time.Millisecond)))
		}
	}
	return []evidence.Verdict{v}
}
