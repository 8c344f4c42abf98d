package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// reportIncidents logs the internal errors of the entry that has just run, and returns those that
// have changed the state.
func (m *Machine) reportIncidents() (stored []txn.Incident) {
	all := m.Tx.Incidents
	m.Tx.Incidents = nil
	for _, i := range all {
		m.Opts.Logger.Error("internal error in the state machine", "action", i.Action.String(), "subject", i.Subject,
			"operation", i.Operation, "index", i.Index, "panic", i.Panic, "stack", i.Stack)
		if m.passesPanicsOn() {
			panic("fsm: unexpected internal error: " + i.String())
		}
		if m.Opts.OnIncident != nil {
			m.Opts.OnIncident(i)
		}
	}
	return slices.DeleteFunc(all, func(i txn.Incident) bool { return i.Action == txn.ActionRetried })
}

// confirmIncidents asks Options.ConfirmIncidents whether the entry that has just run may take
// effect. If not, it undoes the entry and keeps those before it.
func (m *Machine) confirmIncidents(stored []txn.Incident) error {
	if len(stored) == 0 || m.Opts.ConfirmIncidents == nil {
		return nil
	}
	err := m.Opts.ConfirmIncidents(stored, m.Progress.Advance)
	if err != nil {
		m.rollBack()
		m.reload()
	}
	return err
}

// StoredIncidents returns the latest internal errors of the applied entries, oldest first. Unlike a
// View, it does not wait for Apply. It need not, because an entry with an internal error is
// committed at once.
func (m *Machine) StoredIncidents() (recent []txn.Incident, err error) {
	defer record.Catch(&err)
	if err := m.Readers.Enter(); err != nil {
		return nil, err
	}
	defer m.Readers.Leave()
	return txn.DecodeIncidents(m.reads.Get(txn.KeyIncidents())).Recent, nil
}
