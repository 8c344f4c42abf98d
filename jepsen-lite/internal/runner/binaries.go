package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
)

// chooseNodes selects or builds the nodes' binary, and checks that it supports the nemeses.
func (t *trial) chooseNodes(ctx context.Context) error {
	t.breakable = t.Mode == Strained || slices.ContainsFunc(t.nemeses, func(n nemesis.Nemesis) bool { return n.Inside })
	binary, kind := t.NodeBinary, faultclient.Kind{Faults: t.breakable, Race: t.Race}
	if binary == "" && ((t.breakable && !faultclient.Built) || t.Race) {
		t.Note("building nodes with %+v", kind)
		var err error
		if binary, err = faultclient.Build(ctx, cmp.Or(t.BuildDir, t.Dir), kind); err != nil {
			return fmt.Errorf("cannot build the node binary: %w", err)
		}
	}
	if binary == "" {
		return nil
	}
	t.nodeCommand = []string{binary}
	if !t.breakable {
		return nil
	}
	if err := faultclient.Probe(ctx, binary); err != nil {
		return fmt.Errorf("cannot inject faults inside the nodes: %w", err)
	}
	return nil
}

// nodeArgs returns the nodes' flags. With fault injection, nodes flush often to keep the state's
// disk busy, and use a short stall timeout. The workload's flags come last and take precedence.
func (t *trial) nodeArgs() (args []string) {
	if t.breakable && t.Mode != Strained {
		args = []string{"--snapshot-threshold", "200", "--snapshot-interval", "500ms", "--stall-timeout", nemesis.StallTimeout.String()}
	}
	return append(append(args, "--log-store", t.LogStore), t.work.NodeArgs...)
}

// firstSecure is the oldest release from which upgrades with TLS and tokens are tested.
const firstSecure = "7236bd8"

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
		return errors.New("a run can start from only one older release: choose one upgrade nemesis")
	case t.NonVoter:
		return fmt.Errorf("commit %s does not support non-voters: omit --non-voter", from[0])
	case t.Secure && !hasFeaturesOf(from[0], firstSecure):
		return fmt.Errorf("a secure upgrade needs commit %s or later: omit --secure and the nemeses that need it",
			firstSecure)
	case t.breakable:
		return fmt.Errorf("commit %s does not support faults inside a node: omit those nemeses", from[0])
	case t.work.Recent && !hasFeaturesOf(from[0], t.work.From):
		return fmt.Errorf("commit %s lacks features that workload %s needs: choose another workload", from[0], t.work.Name)
	}
	t.Note("building the binary of commit %s", from[0])
	binary, err := faultclient.Older(ctx, from[0])
	if err != nil {
		return fmt.Errorf("cannot build the older release: %w", err)
	}
	t.older = []string{binary}
	return nil
}

// hasFeaturesOf reports whether a release is the same as another, or later. It is false if first is "".
func hasFeaturesOf(release, first string) bool {
	releases := nemesis.Releases()
	at := slices.Index(releases, first)
	return at >= 0 && slices.Contains(releases[at:], release)
}
