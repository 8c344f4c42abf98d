package fsmtest

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/samples"
)

// GoldenCommands returns a sample of every command, in the order of fsm/testdata/log.golden.
// Together the samples set every field. Their table is in fsm/internal/samples.
func GoldenCommands() []*fsmpb.Command {
	cmds := make([]*fsmpb.Command, len(samples.Table))
	for i, row := range samples.Table {
		cmds[i] = row.Command()
	}
	return cmds
}

// GoldenOptions returns encoded job options with the basic fields set.
func GoldenOptions() []byte { return samples.Encode(samples.BaseOptions) }

// GoldenStartIn returns encoded job options with a relative start time.
func GoldenStartIn() []byte { return samples.Encode(samples.StartInOptions) }

// GoldenByValue returns encoded job options with a unique key derived from the input's value.
func GoldenByValue() []byte { return samples.Encode(samples.ByValueOptions) }

// GoldenUndo returns encoded job options with the fields of a compensation job.
func GoldenUndo() []byte { return samples.Encode(samples.UndoOptions) }

// GoldenChild returns encoded job options with the fields of a child job.
func GoldenChild() []byte { return samples.Encode(samples.ChildOptions) }

// GoldenItem returns encoded job options with the fields of a child job for one item of a list.
func GoldenItem() []byte { return samples.Encode(samples.ItemOptions) }

// GoldenFork returns encoded job options with the fields of a fork, a pinned version and
// attributes.
func GoldenFork() []byte { return samples.Encode(samples.ForkOptions) }

// GoldenVersion5 returns encoded job options with the fields that cluster version 5 added.
func GoldenVersion5() []byte { return samples.Encode(samples.Version5Options) }
