// Command fullstore fills the state of a stopped test node for the benchmark of reads; see
// measure.sh. One job in 100 has failed, one in 1,000 is queued, and the others have succeeded.
//
//	fullstore PEBBLE_DIR JOBS
package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

func main() {
	if err := fill(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func fill(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: fullstore PEBBLE_DIR JOBS")
	}
	jobs, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	s, err := store.Open(vfs.Default, args[0], store.Options{})
	if err != nil {
		return err
	}
	err = fsmtest.CloneJobs(s, jobs, func(i int) record.JobState {
		switch {
		case i%100 == 0:
			return record.JobFailure
		case i%1000 == 1:
			return record.JobRunning
		}
		return record.JobSuccess
	})
	return errors.Join(err, s.Flush(), s.Close())
}
