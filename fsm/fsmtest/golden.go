package fsmtest

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/samplecommands"
)

// GoldenCommands returns a sample of every command, in the order of fsm/testdata/log.golden.
// Together the samples set every field. Their table is in fsm/internal/samplecommands.
func GoldenCommands() []*fsmpb.Command {
	cmds := make([]*fsmpb.Command, len(samplecommands.Table))
	for i, row := range samplecommands.Table {
		cmds[i] = row.Command()
	}
	return cmds
}
