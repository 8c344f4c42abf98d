package main

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/dag"
)

// TestSubmit_LimitsThatAreGivenWin submits a graph that has limits: what a flag says replaces them,
// zero too.
func TestSubmit_LimitsThatAreGivenWin(t *testing.T) {
	of := func(args ...string) string {
		b := dag.NewBuilder("g")
		b.Output(b.Task("t",
			dag.Step{
				Task: "t", Input: dag.Input(),
				Options: dag.Options{
					TimeoutMS: 5000, QueueWaitMS: 6000, Retry: dag.Retry{FirstMS: 7000, JitterPercent: 20},
				},
			}))
		g, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		var f cli.TimeFlags
		cmd := new(cobra.Command)
		f.Add(cmd)
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		if g, err = f.Override(g); err != nil {
			t.Fatal(args, err)
		}
		text, err := json.Marshal(g.Steps[0].Options)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if diff := cmp.Diff(`{"timeout_ms":5000,"queue_wait_ms":6000,"retry":{"first_ms":7000,"jitter_percent":20}}`, of()); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(`{"retry":{"first_ms":1,"jitter_percent":-1}}`,
		of("--attempt-timeout", "0", "--queue-wait=0s", "--retry-first=0s", "--retry-jitter=0")); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(`{"timeout_ms":86400000,"queue_wait_ms":1,"retry":{"max_attempts":1,"first_ms":7000,"jitter_percent":-1}}`,
		of("--attempt-timeout", "1d", "--queue-wait=10us", "--attempts=1", "--retry-jitter=-1")); diff != "" {
		t.Error(diff)
	}
}
