package view

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Pulse is a running attempt that must send a heartbeat at least every LimitMS.
type Pulse struct {
	Session uint64
	Fence   record.Fence
	Task    record.TaskRef
	LimitMS int64
}

// Pulses lists the running attempts that have a heartbeat timeout.
func (v View) Pulses() (all []Pulse, err error) {
	defer record.Catch(&err)
	v.Disk.Scan([]byte{record.TagLease}, []byte{record.TagLease + 1}, func(k, b []byte) bool {
		session, f := record.ParseLease(k)
		if l := kernel.DecodeLease(b); l.PulseMS > 0 && !l.Revoked {
			all = append(all, Pulse{session, f, l.Ref, l.PulseMS})
		}
		return true
	})
	return all, nil
}
