package link

import "context"

// Workers controls the workers of packages embedded and sdktest, and the tasks of package data.
type Workers[Client, Worker, Registrable any] interface {
	// Supervise puts the future workers of a client under a supervisor, and gives them labels.
	Supervise(c Client, s Supervisor[Worker], labels map[string]string)
	// Tasks lists the tasks of a unit, so that they can be registered one by one.
	Tasks(unit Registrable) []Task[Registrable]
	// Wrap makes a new *sdk.Task call around for each attempt. run decodes the input, calls the
	// handler and encodes its result.
	Wrap(task Registrable, around func(ctx context.Context, run func(context.Context) error) error)
}

// Supervisor runs a worker by calling run.
type Supervisor[Worker any] func(ctx context.Context, w Worker, run func(context.Context) error) error

// EmbeddedLabel marks the workers that share a process with their node.
const EmbeddedLabel = "fanfold.embedded"

// Task is one task of a unit.
type Task[Registrable any] struct {
	Name string
	Unit Registrable // this task alone; nil if it has no handler
	// Lossy says why the task's input or result does not survive JSON; nil if they do.
	Lossy error
	// Function reports whether the task is a durable function.
	Function bool
	// Run is the handler, on JSON documents; nil if there is none.
	Run func(ctx context.Context, input []byte) ([]byte, error)
}
