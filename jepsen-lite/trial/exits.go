package trial

import (
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/site"
)

// revive records and restarts the processes that exited unexpectedly.
func (t *trial) revive() error {
	note := func(p *child.Process) bool {
		err := p.Crashed()
		if err != nil {
			t.evidence.Exits = append(t.evidence.Exits, err.Error())
		}
		return err != nil
	}
	for _, n := range t.site.Nodes {
		if note(n.Process) {
			if err := t.site.StartNode(n); err != nil {
				return err
			}
		}
	}
	for _, w := range t.site.Workers {
		if note(w.Process) {
			if err := t.site.StartWorker(w); err != nil {
				return err
			}
		}
	}
	return nil
}

// gone reports whether a node exited unexpectedly, and records the exit.
func (t *trial) gone(n *site.Node) bool {
	err := n.Process.Crashed()
	if err != nil {
		t.evidence.Exits = append(t.evidence.Exits, err.Error())
	}
	return err != nil
}
