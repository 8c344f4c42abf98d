package job

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// NoOptions is the empty JobOptions that all jobs without options share. It must not be modified.
var NoOptions = new(fsmpb.JobOptions)

// ParseOptions decodes job options. For empty input it returns NoOptions.
func ParseOptions(raw []byte) (*fsmpb.JobOptions, error) {
	if len(raw) == 0 {
		return NoOptions, nil
	}
	o := new(fsmpb.JobOptions)
	if proto.Unmarshal(raw, o) != nil {
		return o, errMalformedOptions
	}
	return o, nil
}

// errMalformedOptions replaces the errors of the protobuf library, which varies their text from one
// binary to the next on purpose. A journal can store the error.
var errMalformedOptions = errors.New("proto: cannot parse invalid wire-format data")

// Numbers of the JobOptions fields that can change after submission.
const (
	OptionVersion    protowire.Number = 100
	OptionAttributes protowire.Number = 101
	optionUnique     protowire.Number = 20
	optionBatches    protowire.Number = 22

	OptionForks              protowire.Number = 108
	OptionReplacedBy         protowire.Number = 109
	OptionReplacedDescendant protowire.Number = 110
)

// SetUnique replaces a job's unique key with an encoded one.
func (j *Job) SetUnique(encoded []byte) { j.SetOption(optionUnique, string(encoded)) }

// SetOtherBatches replaces the IDs of the additional batches that wait for the job.
func (j *Job) SetOtherBatches(ids []string) { j.SetOption(optionBatches, ids...) }

// SetOption replaces a string or message field of the job's options; without a non-empty value it
// removes the field. It edits the encoded bytes instead of marshaling again, so that every replica
// stores the same bytes.
func (j *Job) SetOption(field protowire.Number, values ...string) {
	raw := make([]byte, 0, len(j.Raw)+16)
	for rest := j.Raw; len(rest) > 0; {
		n, _, size := protowire.ConsumeField(rest)
		record.Must(protowire.ParseError(size))
		if n != field {
			raw = append(raw, rest[:size]...)
		}
		rest = rest[size:]
	}
	for _, v := range values {
		if v != "" {
			raw = protowire.AppendString(protowire.AppendTag(raw, field, protowire.BytesType), v)
		}
	}
	var err error
	j.Raw = raw
	j.Opts, err = ParseOptions(raw)
	record.Must(err)
	j.Dirty = true
}

// MoveToItem changes the entry of its parent's function to which a call belongs.
func (j *Job) MoveToItem(n uint64) {
	if j.Opts.ParentItem == n {
		return
	}
	field := j.Opts.ProtoReflect().Descriptor().Fields().ByName("parent_item").Number()
	j.SetOption(field)
	j.Raw = protowire.AppendVarint(protowire.AppendTag(j.Raw, field, protowire.VarintType), n)
	j.Opts.ParentItem = n
}
