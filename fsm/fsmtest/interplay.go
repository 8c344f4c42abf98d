package fsmtest

import (
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// WithOptions sets the options of a submission and returns it. Unlike With, it does not sort the
// keys of map fields.
func WithOptions(c *fsmpb.Command, o *fsmpb.JobOptions) *fsmpb.Command {
	c.GetSubmitJob().Options, _ = proto.Marshal(o)
	return c
}
