//go:build chaos

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/jepsen-lite/internal/panictest"
)

func panicsCommand(prefix []string) *cobra.Command {
	return &cobra.Command{
		Use: "panics", Short: "Check that a panic in the state machine fails only its own job", Args: cobra.NoArgs,
		Long: `Runs three nodes under load, and plants a panic in a command, in a timer and in dispatch.
Checks that only those three jobs fail, that no other job takes 5 s, and that the state hashes
agree. Then kills all nodes, restarts them and checks again.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			executable, err := os.Executable()
			if err != nil {
				return &Error{CodeFailed, err}
			}
			dir, err := os.MkdirTemp("", "fanfold-panics-")
			if err != nil {
				return &Error{CodeFailed, err}
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), 3*time.Minute)
			defer cancel()
			err = panictest.Run(ctx, dir, append([]string{executable}, prefix...), cmd.OutOrStdout())
			if err == nil {
				return os.RemoveAll(dir)
			}
			code := CodeFailed
			if errors.Is(err, panictest.ErrViolated) {
				code = CodeViolated
			}
			return &Error{code, fmt.Errorf("%w; the nodes' logs and data are in %s", err, dir)}
		},
	}
}
