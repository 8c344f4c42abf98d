package job

import (
	"github.com/fanfold/fanfold/fsm/record"
)

// RunInfo is how often a job has started itself anew.
type RunInfo struct {
	Number  uint64 // from 1; the first has no record
	SinceMS int64  // elapsed time
	Round   uint32 // Job.Round at its beginning

	FirstInput [16]byte // inputSum of the first run; zero if that ended before VersionRepeats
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

// ReadRunInfo reads it; zero: it is the first.
func ReadRunInfo(r Reader, id record.JobID) (run RunInfo) {
	if b := r.Get(record.KeyData(id, record.PartRun)); b != nil {
		d := record.NewDecoder("run", b)
		run = RunInfo{Number: d.Uint(), SinceMS: d.Int(), Round: d.U32()}
		if len(d.B) > 0 {
			copy(run.FirstInput[:], d.Raw(len(run.FirstInput)))
		}
		d.End()
	}
	return run
}
