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

// GoldenOptions returns encoded job options with the basic fields set.
func GoldenOptions() []byte { return samplecommands.Encode(samplecommands.BaseOptions) }

// GoldenStartIn returns encoded job options with a relative start time.
func GoldenStartIn() []byte { return samplecommands.Encode(samplecommands.StartInOptions) }

// GoldenByValue returns encoded job options with a unique key derived from the input's value.
func GoldenByValue() []byte { return samplecommands.Encode(samplecommands.ByValueOptions) }

// GoldenUndo returns encoded job options with the fields of a compensation job.
func GoldenUndo() []byte { return samplecommands.Encode(samplecommands.UndoOptions) }

// GoldenChild returns encoded job options with the fields of a child job.
func GoldenChild() []byte { return samplecommands.Encode(samplecommands.ChildOptions) }

// GoldenItem returns encoded job options with the fields of a child job for one item of a list.
func GoldenItem() []byte { return samplecommands.Encode(samplecommands.ItemOptions) }

// GoldenFork returns encoded job options with the fields of a fork, a pinned version and
// attributes.
func GoldenFork() []byte { return samplecommands.Encode(samplecommands.ForkOptions) }

// GoldenVersion5 returns encoded job options with the fields that cluster version 5 added.
func GoldenVersion5() []byte { return samplecommands.Encode(samplecommands.Version5Options) }
