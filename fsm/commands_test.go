package fsm_test

import (
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// A command without a gate could be proposed while a node that does not know it is still a member.
func TestCommands_NewOnesHaveAGate(t *testing.T) {
	// The commands of version 1, and FinishUpgrade. This number never grows.
	const wantUngated = 45
	source, err := os.ReadFile("fsmpb/command.proto")
	if err != nil {
		t.Fatal(err)
	}
	ungated := 0
	c := new(fsmpb.Command)
	kinds := c.ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		kind := kinds.Get(i)
		c.ProtoReflect().Mutable(kind)
		name, gate := string(kind.Message().Name()), fsm.RequiredVersion(c)
		switch {
		case gate == 0:
			ungated++
		case gate > fsm.Version:
			t.Errorf("%s has no row in commands.go, or a gate beyond version %d", name, fsm.Version)
		}
		comment := regexp.MustCompile(`(?m)^    ` + name + ` ` + string(kind.Name()) + ` = .*; since version (\d+)`)
		if m := comment.FindSubmatch(source); m != nil && string(m[1]) != strconv.Itoa(int(gate)) {
			t.Errorf("%s has gate %d in commands.go, but command.proto says version %s", name, gate, m[1])
		}
	}
	if ungated != wantUngated {
		t.Errorf("%d commands have no gate, want %d: a new row in commands.go needs since", ungated, wantUngated)
	}
	if gate := fsm.RequiredVersion(new(fsmpb.Command)); gate <= fsm.Version {
		t.Errorf("a command of no known kind may be proposed from version %d", gate)
	}
}
