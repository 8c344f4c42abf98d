package kernel

import "github.com/fanfold/fanfold/fsm/record"

// DropCaches writes what is pending and rebuilds all memory from the store, as a restart does. It
// is for tests, which check that no later entry has another outcome because of it.
func (m *Machine) DropCaches() (err error) {
	defer record.Catch(&err)
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.tx != nil {
		m.commit()
	}
	m.reload()
	return nil
}
