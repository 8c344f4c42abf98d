package job

import (
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// RunInfo describes the current run of a job that has continued as new.
type RunInfo struct {
	Number  uint64 // how often the job has continued; the first run has no record
	SinceMS int64  // the start time of the run, in elapsed time
	Round   uint32 // Job.Round when the run started

	FirstInput [16]byte // hash of the first run's input; zero if that run ended before VersionRepeats
}

func (r *RunInfo) Encode() []byte {
	e := record.NewEncoder(24)
	e.Uint(r.Number)
	e.Int(r.SinceMS)
	e.Uint(uint64(r.Round))
	if r.FirstInput != [16]byte{} {
		e.Raw(r.FirstInput[:])
	}
	return e
}

// ReadRunInfo returns a job's RunInfo, which is zero during its first run.
func ReadRunInfo(r Reader, id record.JobID) (run RunInfo) {
	if b := r.Get(record.KeyData(id, record.PartRun)); b != nil {
		d := record.NewDecoder("run", b)
		run = RunInfo{Number: d.Uint(), SinceMS: d.Int(), Round: d.U32()}
		if len(d.Rest) > 0 {
			copy(run.FirstInput[:], d.Raw(len(run.FirstInput)))
		}
		d.End()
	}
	return run
}
