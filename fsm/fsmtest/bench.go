package fsmtest

import (
	"encoding/binary"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// BenchSubmits returns n submissions of graph, each with a new job ID and an input of 200 bytes.
func BenchSubmits(n int, graph []byte) []*fsmpb.Command {
	in := `{"payload":"` + strings.Repeat("x", 186) + `"}`
	cmds := make([]*fsmpb.Command, n)
	for i := range cmds {
		benchID++
		id := binary.BigEndian.AppendUint64(make([]byte, 8, 16), benchID)
		cmds[i] = &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{
			SubmitJob: &fsmpb.SubmitJob{Job: id, Namespace: "default", Graph: graph, Input: Inline(in)},
		}}
	}
	return cmds
}

// benchID is the last job ID of BenchSubmits. The IDs ascend, as real ones (ULIDs) do.
var benchID uint64

// BenchBatch is the number of commands in one log entry of a benchmark.
const BenchBatch = 500
