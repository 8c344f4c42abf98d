// Package samplecommands is the table of sample commands from which the state machine's tests learn
// about every command. Only tests use it.
//
// A new job command needs a script in fsm/testdata/scripts and one [Row] at the end of [Table]:
//
//	{Target: RunningJob, NotModeled: "it only changes a label", Golden: &fsmpb.LabelJob{Job: id, Label: "l"}},
//
// The row feeds these tests:
//   - TestGolden_Log in fsm pins its encoding, and TestGolden_LogHasEveryField fails while a
//     command or a field has no row.
//   - TestRandomCommands in fsm applies it to random jobs.
//   - TestBudget_EveryCommand in fsm/internal/kernel applies it to many large jobs at once.
//   - TestGenerator_ProducesEveryKindOptionAndCommand in fsm/internal/workflowmodel accepts that the model
//     lacks the command if the row gives a reason.
package samplecommands

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Row is one sample command.
type Row struct {
	// Golden is the command's message, or a whole *fsmpb.Command. The rows of a command must set
	// each of its fields at least once. The values need not be valid.
	Golden proto.Message
	// Target is the kind of job that accepts the command. The random and budget tests apply a row
	// with a target by replacing its job field. A command without such a row needs a hand-written
	// scenario in the budget test.
	Target Target
	// Valid is applied to the target instead of Golden. Set it if a job would reject Golden.
	Valid proto.Message
	// NotModeled says why the generator in fsm/internal/workflowmodel does not produce the command.
	NotModeled string
}

// Target is the state of the jobs to which the budget test applies a row. Those jobs have the task
// steps "first" and "s0" to "s48". The random test applies the row to jobs in any state.
type Target int

const (
	// NoTarget rows are only encoded, not applied.
	NoTarget Target = iota
	// RunningJob is a job whose tasks all wait for a worker.
	RunningJob
	// FailedJob is a job in the dead-letter queue.
	FailedJob
)

var kinds = new(fsmpb.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind")

// Command returns a copy of Golden as a command.
func (r Row) Command() *fsmpb.Command { return wrap(r.Golden) }

// Kind returns the name of the row's field in fsmpb.Command, such as "cancel_job".
func (r Row) Kind() string { return string(r.Command().ProtoReflect().WhichOneof(kinds).Name()) }

// For returns the command addressed to a job. The row must have a target.
func (r Row) For(job record.JobID) *fsmpb.Command {
	c := r.Command()
	if r.Valid != nil {
		c = wrap(r.Valid)
	}
	m := c.ProtoReflect().Mutable(c.ProtoReflect().WhichOneof(kinds)).Message()
	field := m.Descriptor().Fields().ByName("job")
	if field == nil {
		panic(fmt.Sprintf("samples: %s has a target but no job field", r.Kind()))
	}
	m.Set(field, protoreflect.ValueOfBytes(job[:]))
	return c
}

// JobCommands returns the rows that have a target.
func JobCommands() (rows []Row) {
	for _, r := range Table {
		if r.Target != NoTarget {
			rows = append(rows, r)
		}
	}
	return rows
}

// wrap returns a command that holds a copy of m.
func wrap(m proto.Message) *fsmpb.Command {
	m = proto.Clone(m)
	if c, ok := m.(*fsmpb.Command); ok {
		return c
	}
	for i := range kinds.Fields().Len() {
		if field := kinds.Fields().Get(i); field.Message() == m.ProtoReflect().Descriptor() {
			c := new(fsmpb.Command)
			c.ProtoReflect().Set(field, protoreflect.ValueOfMessage(m.ProtoReflect()))
			return c
		}
	}
	panic(fmt.Sprintf("samples: %T is not a command", m))
}
