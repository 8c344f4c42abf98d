package nodestats

// Work counts the operations that applying an entry performed. Unlike a time measurement, the
// counts do not depend on the hardware or its load, so tests can use them to find entries that
// would stall the cluster.
//
// Unlike the rest of a txn.Result, Work may differ between replicas, because one may have cached
// what another reads from Pebble. No change of the state may depend on it.
type Work struct {
	KeysRead     int // by lookups and scans, including keys in the write buffer
	KeysWritten  int // sets and deletes; a commit's writes count toward its last entry
	Skipped      int // tombstones and old versions that scans skipped; not in Micros
	BytesRead    int // value bytes copied from the store
	BytesWritten int // value bytes written
	BytesScanned int // document bytes searched for items or members
	Steps        int // steps of jobs and graphs that were decoded or iterated over
	Visits       int // other loop iterations: timers, queues, lanes, sessions, changes

	// Charged is how much of its budget the entry spent (txn/budget.go). It is the only field that
	// is the same on every replica.
	Charged int
}

// Micros estimates the CPU time of the work in microseconds, within a factor of three. An entry of
// ordinary commands takes a few thousand.
func (w Work) Micros() int {
	return 2*w.KeysRead + 2*w.KeysWritten + w.Steps/4 + w.Visits/8 +
		w.BytesRead/2000 + w.BytesWritten/1000 + w.BytesScanned/200
}

// Add adds all counts of o except Charged.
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

// Scanned counts bytes read from a document. It does nothing on a nil Work, which readers outside
// Apply have.
func (w *Work) Scanned(bytes int) {
	if w != nil {
		w.BytesScanned += bytes
	}
}
