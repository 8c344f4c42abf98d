package cli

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

// watchable are the names of the read-only commands that get --watch.
var watchable = []string{"list", "show", "status", "explain", "groups", "top", "audit"}

const minWatchInterval = 200 * time.Millisecond

// addWatchFlags adds --watch to the watchable descendants of cmd.
func (a *App) addWatchFlags(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		a.addWatchFlags(c)
		if c.RunE == nil || c.HasSubCommands() || !slices.Contains(watchable, c.Name()) {
			continue
		}
		var every time.Duration
		userinput.DurationVar(c.Flags(), &every, "watch", 0, "refresh at this interval (every second if no value is given)")
		c.Flags().Lookup("watch").NoOptDefVal = "1s"
		check := c.Args
		c.Args = func(cmd *cobra.Command, args []string) error {
			err := check(cmd, args)
			if err != nil && cmd.Flags().Changed("watch") && len(args) > 0 {
				if _, parseErr := userinput.ParseDuration(args[len(args)-1]); parseErr == nil {
					return exit.With(exit.Usage, "use --watch="+args[len(args)-1], err)
				}
			}
			return err
		}
		refresh := c.RunE
		c.RunE = func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("watch") {
				return refresh(cmd, args)
			}
			return a.repeat(cmd.Context(), max(every, minWatchInterval), func() error { return refresh(cmd, args) })
		}
	}
}

// repeat calls refresh at the given interval until ctx ends. On a terminal, each output replaces
// the previous one. An error in the first call is returned. Later errors are only printed, because
// they may be transient, as in a failover.
func (a *App) repeat(ctx context.Context, every time.Duration, refresh func() error) error {
	out, errOut := a.Out, a.Err
	defer func() { a.Out, a.Err = out, errOut }()
	screen, terminal := output.NewScreen(out)
	if terminal {
		a.Out, a.Err = screen, output.PlainWriter(screen)
		fmt.Fprint(out, "\x1b[2J")
	}
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for first := true; ; first = false {
		if !terminal {
			a.Printer().Part()
		}
		err := refresh()
		if err != nil && (first || ctx.Err() != nil) {
			return err
		}
		if err != nil {
			fmt.Fprintln(a.Err, "fanfold:", err)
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
				return nil // Ctrl-C is the normal way to stop watching
			}
			return ctx.Err()
		}
	}
}
