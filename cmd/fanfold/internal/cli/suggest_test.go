package cli

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

func TestUnknownCommand_SuggestsOnlyHarmlessCommandsOfGroups(t *testing.T) {
	root := &cobra.Command{Use: "fanfold"}
	group := &cobra.Command{Use: "cluster"}
	group.AddCommand(&cobra.Command{Use: "status"}, &cobra.Command{Use: "remove"})
	root.AddCommand(group)
	for name, want := range map[string]string{
		"status": "did you mean `fanfold cluster status`?",
		"remove": "see `fanfold --help` for its commands",
	} {
		if _, hint := exit.Of(unknownCommand(root, name)); hint != want {
			t.Errorf("%s: got %q, want %q", name, hint, want)
		}
	}
}
