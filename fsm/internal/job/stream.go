package job

import "github.com/fanfold/fanfold/fsm/internal/record"

// StreamHeader accounts for the events of all output streams of a job; see package stream.
type StreamHeader struct {
	// Expired and Last delimit the stored events, which have the numbers in (Expired, Last].
	Expired, Last uint64
	ExpiredMS     int64  // the time of event number Expired, whose cursor is still valid
	EarlierRuns   uint64 // the last event before the current run
	RunBytes      uint64 // the size of the current run's batches that are not withdrawn
	Bytes         uint64 // the size of all stored events; part of Job.Bytes
}

// KeyStreamHeader returns the key of a job's StreamHeader.
func KeyStreamHeader(id record.JobID) []byte {
	return append(record.KeyData(id, record.PartStream), 'h')
}

func (h StreamHeader) Encode() []byte {
	e := record.NewEncoder(32)
	e.Uint(h.Expired)
	e.Uint(h.Last)
	e.Int(h.ExpiredMS)
	e.Uint(h.EarlierRuns)
	e.Uint(h.RunBytes)
	e.Uint(h.Bytes)
	return e
}

// DecodeStreamHeader decodes a header. That of nil is zero.
func DecodeStreamHeader(b []byte) StreamHeader {
	if b == nil {
		return StreamHeader{}
	}
	d := record.NewDecoder("stream header", b)
	h := StreamHeader{
		Expired: d.Uint(), Last: d.Uint(), ExpiredMS: d.Int(),
		EarlierRuns: d.Uint(), RunBytes: d.Uint(), Bytes: d.Uint(),
	}
	d.End()
	return h
}

// StreamHeader returns the job's header, which is zero if it has no events.
func (j *Job) StreamHeader(r Reader) StreamHeader {
	if !j.Streams {
		return StreamHeader{}
	}
	return DecodeStreamHeader(r.Get(KeyStreamHeader(j.ID)))
}
