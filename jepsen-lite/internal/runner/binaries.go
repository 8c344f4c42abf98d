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

// chooseOlder builds the older release that an upgrade nemesis starts from. It rejects options that
// an upgrade is not tested with.
func (t *trial) chooseOlder(ctx context.Context) error {
	switch {
	case !slices.ContainsFunc(t.nemeses, func(n nemesis.Nemesis) bool { return n.From != "" }):
		return nil
	case t.NonVoter:
		return errors.New("an upgrade is not tested with a non-voter: omit --non-voter")
	case t.breakable:
		return errors.New("the previous release is built without faults inside a node: omit those nemeses")
	case t.work.NoUpgrade:
		return fmt.Errorf("workload %s does not run during an upgrade: choose another workload", t.work.Name)
	}
	t.Note("building the binary of commit %s", nemesis.PreviousRelease)
	binary, err := faultclient.Older(ctx, nemesis.PreviousRelease)
	if err != nil {
		return fmt.Errorf("cannot build the older release: %w", err)
	}
	t.older = []string{binary}
	return nil
}
