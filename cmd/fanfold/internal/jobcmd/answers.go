package jobcmd

import (
	"github.com/spf13/cobra"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const answersHelp = `If the command could repeat or skip an effect, it changes nothing, names the steps with their
idempotency keys, and exits with code 6. Check each step at its service, and repeat the command with
an answer for it. In --same-key and --repeat, a name covers the steps of its child job, and '*'
stands for all steps.`

// answerFlags adds the flags that permit an action which could repeat an effect.
func answerFlags(cmd *cobra.Command, answers *apiv1.Answers, keepsKeys bool) {
	flags := cmd.Flags()
	flags.StringArrayVar(&answers.NoEffect, "no-effect", nil,
		"answer that nothing has happened under the key of this `step` (repeatable)")
	if keepsKeys {
		flags.StringArrayVar(&answers.SameKey, "same-key", nil,
			"answer that this `step` runs again under its old key (repeatable)")
	}
	flags.StringArrayVar(&answers.Repeat, "repeat", nil,
		"answer that this `step` is to do its work again (repeatable)")
}
