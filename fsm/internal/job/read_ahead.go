package job

import (
	"github.com/fanfold/fanfold/fsm/record"
)

// readAhead reads the results of consecutive shards. They lie side by side, and to step on by an iterator costs a fraction of a look-up: the
// inputs of a fold over a million items took a quarter of its time.
type readAhead struct {
	Committed
	next        uint64 // the shard after the last one that was asked for
	loadedUntil uint64 // up to this shard, all that is there and was not asked for yet is in some
	loaded      []loadedResult
}

type loadedResult struct {
	shard  uint64
	record []byte
}

const (
	maxReadAhead      = 512       // results
	maxReadAheadBytes = 256 << 10 // after which no more are read
)

// get reads the record of a result, nil if there is none. Whoever asks for the next one has those up to end read ahead.
func (a *readAhead) get(ref, end record.TaskRef) []byte {
	inOrder := ref.Shard == a.next && ref.Shard > 0
	a.next = ref.Shard + 1
	if !inOrder {
		a.loadedUntil, a.loaded = 0, nil
		return a.Get(record.KeyResult(ref))
	}
	if ref.Shard >= a.loadedUntil {
		a.load(ref, end)
	}
	if len(a.loaded) == 0 || a.loaded[0].shard != ref.Shard {
		return nil
	}
	b := a.loaded[0].record
	a.loaded = a.loaded[1:]
	return b
}

func (a *readAhead) load(ref, end record.TaskRef) {
	a.loadedUntil, a.loaded = end.Shard, make([]loadedResult, 0, min(maxReadAhead, end.Shard-ref.Shard))
	var buf []byte
	a.Scan(record.KeyResult(ref), record.KeyResult(end), func(k, v []byte) bool {
		shard := record.ParseTaskPart(k).Shard
		if len(a.loaded) == maxReadAhead || len(buf)+len(v) > maxReadAheadBytes && len(a.loaded) > 0 {
			a.loadedUntil = shard
			return false
		}
		from := len(buf)
		buf = append(buf, v...) // a new piece of memory leaves those before it as they are
		a.loaded = append(a.loaded, loadedResult{shard, buf[from:len(buf):len(buf)]})
		return true
	})
}
