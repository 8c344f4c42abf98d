package main

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestFlags_ASpanOfTimeHasOneSpelling: 1d and 2w are understood wherever 24h is. The chaos command
// has the flags of its own program.
func TestFlags_ASpanOfTimeHasOneSpelling(t *testing.T) {
	spans := 0
	var check func(*cobra.Command)
	check = func(command *cobra.Command) {
		command.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			spans++
			old := f.Value.String()
			if err := f.Value.Set("2w1d"); err != nil {
				t.Errorf("%s --%s (%s): %v", command.CommandPath(), f.Name, old, err)
			}
		})
		for _, sub := range command.Commands() {
			if sub.Name() != "chaos" {
				check(sub)
			}
		}
	}
	check(newRoot(nil, nil, nil))
	if spans < 15 {
		t.Errorf("only %d flags are spans of time", spans)
	}
}
