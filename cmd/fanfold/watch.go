package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
)

// watched are the commands that can be repeated by --watch: they only look.
var watched = []string{"list", "show", "status", "explain", "groups", "top", "audit"}

const watchLeast = 200 * time.Millisecond

// rest waits until it is worth looking again.
func rest(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// watching gives the commands that only look the flag --watch, in a command and all below it.
func (a *app) watching(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		a.watching(c)
		if c.RunE == nil || c.HasSubCommands() || !slices.Contains(watched, c.Name()) {
			continue
		}
		var every time.Duration
		userinput.SpanVar(c.Flags(), &every, "watch", 0, "refresh at this interval (every second if no value is given)")
		c.Flags().Lookup("watch").NoOptDefVal = "1s"
		check := c.Args
		c.Args = func(cmd *cobra.Command, args []string) error {
			err := check(cmd, args)
			if err != nil && cmd.Flags().Changed("watch") && len(args) > 0 {
				if _, wrong := userinput.Span(args[len(args)-1]); wrong == nil {
					return exit.With(exit.Usage, "use --watch="+args[len(args)-1], err)
				}
			}
			return err
		}
		look := c.RunE
		c.RunE = func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("watch") {
				return look(cmd, args)
			}
			return a.repeat(cmd.Context(), max(every, watchLeast), func() error { return look(cmd, args) })
		}
	}
}

// repeat looks until ctx ends. On a terminal each look takes the place of the last. The first error ends it, a later one is shown:
// leaders come back.
func (a *app) repeat(ctx context.Context, every time.Duration, look func() error) error {
	out, errOut := a.out, a.err
	defer func() { a.out, a.err = out, errOut }()
	screen, terminal := output.NewScreen(out)
	if terminal {
		a.out, a.err = screen, output.PlainWriter(screen)
		fmt.Fprint(out, "\x1b[2J")
	}
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for first := true; ; first = false {
		if !terminal {
			a.printer().Part()
		}
		err := look()
		if err != nil && (first || ctx.Err() != nil) {
			return err
		}
		if err != nil {
			fmt.Fprintln(a.err, "fanfold:", err)
		}
		if terminal {
			if err := screen.Draw(); err != nil {
				return err
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil // it was to be ended by hand
			}
			return ctx.Err()
		}
	}
}
