package capacity

import "time"

// turnBytes is the memory that one call needs while it reads results into a response.
const turnBytes = 1 << 20

// TakeTurn waits until the caller may read job results into a response. The caller must call EndTurn
// before it waits for anything else, such as its client.
//
// A response is counted only once it is being written. Without turns, the hundreds of calls that arrive
// together after a failover would each hold a result before the first of them was counted.
func (m *Memory) TakeTurn() {
	m.turns <- struct{}{}
	if m.out.overfull() {
		// A fast machine builds responses more quickly than their clients can be found to have stalled.
		time.Sleep(urgentStallTime)
		m.out.relieve()
	}
}

// EndTurn lets the next caller of TakeTurn go on.
func (m *Memory) EndTurn() { <-m.turns }
