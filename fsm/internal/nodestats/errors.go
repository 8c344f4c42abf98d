package nodestats

// maxErrorGroups limits the error groups of one reading. The others are noted when they next occur.
const maxErrorGroups = 1000

// ErrorGroup identifies the errors of a namespace that have one job.ErrorGroup.
type ErrorGroup struct {
	Namespace string
	ID        uint64
}

// AddError notes that an attempt has failed with an error.
func (ms *Meters) AddError(g ErrorGroup, wallMS int64) {
	if ms.errors == nil {
		ms.errors = map[ErrorGroup]int64{}
	}
	if ms.errors[g] == 0 && len(ms.errors) < maxErrorGroups {
		ms.errors[g] = wallMS
	}
}

// TakeErrors removes and returns the errors since its previous call, each with its first time.
func (ms *Meters) TakeErrors() map[ErrorGroup]int64 {
	errors := ms.errors
	ms.errors = nil
	return errors
}
