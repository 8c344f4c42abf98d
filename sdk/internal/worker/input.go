package worker

import (
	"bytes"
	"fmt"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// loadInput returns the attempt's input, without its codec.
//
// A function that resumes in memory ignores its input, but interceptors get it in every attempt. So
// the worker keeps it with the function, and spares the node from sending it after each wait.
func (a *Attempt) loadInput() (input []byte, err error) {
	if !a.isFunction() {
		return a.fetchInput()
	}
	if a.msg.Large {
		a.keptInput = a.session.worker.parked.Input(a.ctx, a.msg)
	}
	if a.keptInput == nil {
		a.keptInput, err = a.fetchInput()
	}
	return bytes.Clone(a.keptInput), err // an interceptor may modify its input
}

// fetchInput takes the input from the assignment, or downloads it.
func (a *Attempt) fetchInput() (input []byte, err error) {
	client := a.session.client
	input = a.msg.Input
	if a.msg.Large {
		what := &apiv1.ReadValueRequest{Id: a.msg.Job, What: &apiv1.ReadValueRequest_Task{Task: a.msg.Task}}
		if input, err = client.ReadValue(a.ctx, what); err != nil {
			err = fmt.Errorf("read the input: %w", err)
			// If the cluster itself cannot read the input, a released task would come back forever.
			if code, _ := a.session.worker.Errors.RejectionCode(err); code == "INTERNAL" {
				return nil, err
			}
			pauseAfterRejection(a.ctx) // the task may come straight back to this worker
			return nil, &transferError{err: err}
		}
	}
	a.msg.Input = nil               // let the handler's copy be the only reference
	client.Retain(a.msg.Job, input) // it may come from another job, as in a fork
	return client.Unseal(input)     // after an error, another worker may have the key
}

func (f *functionAttempt) Input() []byte { return f.keptInput }
