package meter

// Work counts what applying an entry did. Time says nothing in a test, and little on a busy machine; these numbers say
// which entry would hold up everybody else, on whatever machine.
//
// Unlike the rest of a Result it may differ between replicas: what one has in memory, another reads from Pebble. So
// nothing that changes the state may depend on it.
type Work struct {
	KeysRead     int // looked up or passed in a scan, this call's own changes included
	KeysWritten  int // or removed; when the call ends with a write to Pebble, its last entry has that too
	Skipped      int // tombstones and overwritten values that scans stepped over; not in Micros
	BytesRead    int // of values that were copied from the store
	BytesWritten int // of values that were written
	BytesScanned int // of documents that were looked through for items or members
	Steps        int // steps of jobs and graphs that were decoded, or visited one after another
	Visits       int // everything else that a loop goes over: timers, queues, lanes, sessions, changes

	// Charged is what the entry spent of its budget (budget.go). It alone is the same on every replica.
	Charged int
}

// Micros is about how many microseconds of one processor the work takes, within a factor of three. An entry of
// ordinary commands has a few thousand.
func (w Work) Micros() int {
	return 2*w.KeysRead + 2*w.KeysWritten + w.Steps/4 + w.Visits/8 +
		w.BytesRead/2000 + w.BytesWritten/1000 + w.BytesScanned/200
}

func (w *Work) Add(o Work) {
	w.KeysRead += o.KeysRead
	w.KeysWritten += o.KeysWritten
	w.Skipped += o.Skipped
	w.BytesRead += o.BytesRead
	w.BytesWritten += o.BytesWritten
	w.BytesScanned += o.BytesScanned
	w.Steps += o.Steps
	w.Visits += o.Visits
}

// Scanned counts a part of a document that is read; nothing outside of Apply.
func (w *Work) Scanned(bytes int) {
	if w != nil {
		w.BytesScanned += bytes
	}
}
