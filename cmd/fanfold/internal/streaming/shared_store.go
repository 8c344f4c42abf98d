package streaming

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// unsharedAdvice is the hint for a result that this machine cannot read.
const unsharedAdvice = "set " + data.AddressVariable + " on all workers and here to a directory or bucket " +
	"that they share, and run the same command line"

// checkStore warns if this machine could not read the result of a remote job, whose plan must
// exist. It looks for the file with which the planning worker has marked the job's directory.
//
// It does not stop the job, which may still succeed: its commands may print nothing, or the workers
// may write the output.
func (s *session) checkStore(ctx context.Context) {
	var doc bytes.Buffer
	var splits []struct{ Work struct{ Store, Dir string } }
	err := s.client.ReadStepResult(ctx, s.checkpoint.Job, "plan", &doc)
	if err != nil || json.Unmarshal(doc.Bytes(), &splits) != nil || len(splits) == 0 {
		return
	}
	work := splits[0].Work
	err = canRead(ctx, work.Store, work.Dir+"tmp/job")
	if errors.Is(err, fs.ErrPermission) {
		s.warnOnce("warning: this machine may not read the workers' data store: " + output.OneLine(err.Error()))
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return
	}
	// The step after "reduce" deletes the file.
	status, err := s.client.Status(ctx, s.checkpoint.Job)
	if err != nil || sdk.State(stepOf(status, "reduce").GetState()) == sdk.Success {
		return
	}
	consequence := fmt.Sprintf("so it cannot read the result: stop job %s with `fanfold job cancel`, %s",
		s.checkpoint.Job, unsharedAdvice)
	if s.workersWrite() && !s.lacksExporter(ctx) {
		consequence = "so the command fails unless the workers can write the output: check " + data.AddressVariable
	}
	s.warnOnce(fmt.Sprintf("warning: this machine does not share the workers' data store %s, %s",
		output.OneLine(work.Store), consequence))
}

func canRead(ctx context.Context, address, name string) error {
	store, err := data.Open(address)
	if err != nil {
		return err
	}
	file, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return err
	}
	return file.Close()
}
