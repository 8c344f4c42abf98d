package record

import "errors"

// ErrFormat is returned for a log entry or record whose format this binary cannot read.
var ErrFormat = errors.New("fsm: unknown format: run the version of fanfold that wrote this data, or a newer one")

// Fault is a failure of the local node rather than of a command, such as a disk error or a corrupt
// record. It is raised with panic, as in encoding/json, so that the state machine's logic needs no
// error returns. Apply recovers it and returns the error, and the node stops, because continuing
// would make it diverge from the other replicas.
type Fault struct{ Err error }

// Catch recovers a Fault and stores its error in *err. It must be deferred. Other panics propagate.
func Catch(err *error) {
	switch r := recover().(type) {
	case nil:
	case Fault:
		*err = r.Err
	default:
		panic(r)
	}
}

// Must panics with a Fault if err is not nil.
func Must(err error) {
	if err != nil {
		panic(Fault{err})
	}
}
