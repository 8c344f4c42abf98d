// Package jobcmd implements the commands that submit, inspect and manage jobs: submit, job,
// bulk, explain, dead, signal, batch and workflow.
package jobcmd

import (
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		submitCmd(a), jobCmd(a), bulkCmd(a), explainCmd(a), deadCmd(a), signalCmd(a), batchCmd(a), workflowCmd(a),
	}
}
