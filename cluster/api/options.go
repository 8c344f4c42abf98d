package api

import (
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// optionsOf translates and checks the options of a job, and encodes them as the log carries them. A job
// without options has none at all. version is that of the cluster.
func optionsOf(o *apiv1.JobOptions, input *fsmpb.Value, version uint32) ([]byte, error) {
	if o == nil {
		return nil, nil
	}
	out := new(fsmpb.JobOptions)
	if err := fillFlow(out, o); err != nil {
		return nil, err
	}
	if err := fillHeaders(out, o); err != nil {
		return nil, err
	}
	if version >= fsm.VersionAnnounce {
		fillNoDefaults(out, o)
	}
	var err error
	if out.Unique, err = uniqueOf(o.GetUnique(), input, version); err != nil {
		return nil, err
	}
	if o.GetBatch() != "" {
		id, err := batchIDOf(o.GetBatch())
		if err != nil {
			return nil, err
		}
		out.Batch = id[:]
	}
	if err := fillTimes(out, o); err != nil {
		return nil, err
	}
	if err := checkVersion(o.GetVersion()); err != nil {
		return nil, err
	}
	if out.Version = o.GetVersion(); out.Version != "" && version < fsm.VersionSteer {
		return nil, refuse(fsm.CodeConflict, "pinning a job to a version requires a finished cluster upgrade: run `fanfold cluster upgrade finish`")
	}
	if out.Attributes = o.GetAttributes(); len(out.Attributes) > 0 {
		if r := fsm.CheckAttributes(out.Attributes); r != nil {
			return nil, r
		}
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(out)
}
