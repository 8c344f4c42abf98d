package workerrank

// Health counts the live members of a pool, so that no decision has to visit the busy ones. The zero
// value counts none.
type Health struct {
	Live    int            // members that are connected and not draining
	Failing map[uint32]int // by task kind: live members whose latest attempt of it has failed; never 0
}

// AddFailing changes the count of Failing for a kind.
func (h *Health) AddFailing(kind uint32, delta int) {
	if h.Failing == nil {
		h.Failing = make(map[uint32]int)
	}
	h.Failing[kind] += delta
	if h.Failing[kind] == 0 {
		delete(h.Failing, kind)
	}
}

// HasHealthy reports whether some live member is not failing a kind of task.
func (h *Health) HasHealthy(kind uint32) bool { return h.Live > h.Failing[kind] }
