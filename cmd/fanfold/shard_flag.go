package main

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/dag"
)

// ShardFlag is --shard, which selects one task of a map or fold step. Shard is nil if none is
// selected.
type shardFlag struct{ shard *uint64 }

// Register defines the flag on cmd. purpose begins its usage text.
func (f *shardFlag) register(cmd *cobra.Command, purpose string) {
	cmd.Flags().Var(f, "shard", purpose+": a map item's index, or LEVEL:NODE in a fold")
}

func (f *shardFlag) Type() string { return "index" }

func (f *shardFlag) String() string {
	if f.shard == nil {
		return ""
	}
	return strconv.FormatUint(*f.shard, 10)
}

// Set also accepts a fold node's packed shard number, which is what JSON output contains.
func (f *shardFlag) Set(text string) error {
	invalid := errors.New("expected an item index, or LEVEL:NODE such as 1:0")
	if level, index, ok := strings.Cut(text, ":"); ok {
		l, errLevel := strconv.ParseUint(level, 10, 8)
		i, errIndex := strconv.ParseUint(index, 10, 48)
		if errLevel != nil || errIndex != nil || l == 0 {
			return invalid
		}
		shard := dag.Node{Level: int(l), Index: i}.Shard()
		f.shard = &shard
		return nil
	}
	if text == "-1" { // the default of `job attempts --shard` in 0.1 and 0.2
		f.shard = nil
		return nil
	}
	shard, err := strconv.ParseUint(text, 0, 64)
	if err != nil {
		return invalid
	}
	f.shard = &shard
	return nil
}
