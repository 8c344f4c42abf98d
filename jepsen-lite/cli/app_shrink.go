package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appchaos"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
	"github.com/fanfold/fanfold/jepsen-lite/internal/shrink"
)

// shrinkFailure runs `chaos app --shrink`. command repeats a run, except for its faults and its time.
func shrinkFailure(
	cmd *cobra.Command, c appchaos.Config, prefix []string, first appfault.Selection, command string,
) error {
	if first.IsNone() {
		return &Error{CodeUsage, errors.New("--shrink needs faults: leave out --nemesis none")}
	}
	root, err := runDir(c.Dir)
	if err != nil {
		return &Error{CodeFailed, err}
	}
	// Of the runs' notes, only those about a mistake are worth printing, and each only once.
	var printed sync.Map
	c.Note = func(text string, args ...any) {
		isWarning := strings.HasPrefix(text, "Warning") || strings.HasPrefix(text, "Still waiting")
		if _, again := printed.LoadOrStore(text, true); isWarning && !again {
			fmt.Fprintf(cmd.ErrOrStderr(), text+"\n", args...)
		}
	}
	app := *c.App
	runs := 0
	try := func(ctx context.Context, trial shrink.Trial) (_ *report.Run, dir string, err error) {
		runs++
		if c.Dir, err = runDir(filepath.Join(root, fmt.Sprintf("%02d-%s", runs, trial.Nemesis))); err != nil {
			return nil, "", &Error{CodeFailed, err}
		}
		*c.App = app
		c.App.Nemeses = []string{trial.Nemesis}
		c.App.Time = trial.Time
		c.App.Settle = trial.Settle
		c.App.Workers = trial.Workers
		c.App.Again = fmt.Sprintf("%s --nemesis %s --time %v", command, trial.Nemesis, trial.Time)
		if trial.Workers != app.Workers {
			c.App.Again += fmt.Sprint(" --workers ", trial.Workers)
		}
		verdict, err := runApplication(ctx, c, prefix)
		return verdict, c.Dir, err
	}
	config := shrink.Config{
		First: first.Kinds, Workers: app.Workers, Settle: app.Settle, FixedSettle: cmd.Flags().Changed("settle"),
		Command: command, Try: try, Out: cmd.OutOrStdout(),
	}
	if cmd.Flags().Changed("time") {
		config.Time = app.Time
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Running the application with one kind of fault at a time, in %s\n", root)
	began := time.Now()
	failed, err := shrink.Run(cmd.Context(), config)
	evidence := fmt.Sprintf("the evidence of %d runs in %v is in %s", runs, time.Since(began).Round(time.Second), root)
	switch {
	case cmd.Context().Err() != nil:
		return &Error{CodeInvalid, errors.New("the shrink was interrupted; " + evidence)}
	case err != nil:
		return err
	case failed:
		return &Error{CodeViolated, errors.New("the test has failed; " + evidence)}
	}
	return &Error{CodeInvalid, errors.New("the shrink is inconclusive; " + evidence)}
}
