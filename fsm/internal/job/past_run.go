package job

import "github.com/fanfold/fanfold/fsm/internal/record"

// Continue-as-new deletes the records of a run, and keeps a summary of its attempts instead.
const (
	// PastRunsKept is how many earlier runs keep their attempts.
	PastRunsKept = 50
	// PastAttemptsKept is how many attempts an earlier run keeps.
	PastAttemptsKept = 64
	// PastErrorBytes is the length to which the error messages of those attempts are cut.
	PastErrorBytes = 256
)

// PastAttempt is an attempt of an earlier run.
type PastAttempt struct {
	Step  uint32
	Shard uint64
	Try   uint32 // the number in the key of its attempt record; 0 for a successful attempt
	Attempt
}

// KeyPastRun returns the key of the attempts of an earlier run, given its RunInfo.Number.
func KeyPastRun(id record.JobID, run uint64) []byte {
	return record.BigEndian.AppendUint64(record.KeyData(id, record.PartPastRun), run)
}

// OldestPastRun returns the number of the oldest run that is kept while the given one is current.
func OldestPastRun(current uint64) uint64 { return current - min(current, PastRunsKept) }

func EncodePastRun(attempts []PastAttempt) []byte {
	e := record.NewEncoder(64 * len(attempts))
	for i := range attempts {
		a := &attempts[i]
		e.Uint(uint64(a.Step))
		e.Uint(a.Shard)
		e.Uint(uint64(a.Try))
		e.Bytes(a.Attempt.Encode())
	}
	return e
}

func DecodePastRun(b []byte) (attempts []PastAttempt) {
	d := record.NewDecoder("past run", b)
	for len(d.Rest) > 0 && !d.Bad {
		a := PastAttempt{Step: d.U32(), Shard: d.Uint(), Try: d.U32()}
		if encoded := d.Bytes(); !d.Bad {
			a.Attempt = *DecodeAttempt(encoded)
		}
		attempts = append(attempts, a)
	}
	d.End()
	return attempts
}
