package job

import (
	"github.com/fanfold/fanfold/fsm/record"
)

// nextResults reads the results of consecutive shards. They lie side by side, and to step on by an iterator costs a fraction of a look-up: the
// inputs of a fold over a million items took a quarter of its time.
type nextResults struct {
	Committed
	next  uint64 // the shard after the last one that was asked for
	known uint64 // up to this shard, all that is there and was not asked for yet is in some
	some  []found
}

type found struct {
	shard  uint64
	record []byte
}

const (
	aheadMost  = 512       // results
	aheadBytes = 256 << 10 // after which no more are read
)

// get reads the record of a result, nil if there is none. Whoever asks for the next one has those up to end read ahead.
func (a *nextResults) get(ref, end record.TaskRef) []byte {
	inOrder := ref.Shard == a.next && ref.Shard > 0
	a.next = ref.Shard + 1
	if !inOrder {
		a.known, a.some = 0, nil
		return a.Get(record.KeyResult(ref))
	}
	if ref.Shard >= a.known {
		a.load(ref, end)
	}
	if len(a.some) == 0 || a.some[0].shard != ref.Shard {
		return nil
	}
	b := a.some[0].record
	a.some = a.some[1:]
	return b
}

func (a *nextResults) load(ref, end record.TaskRef) {
	a.known, a.some = end.Shard, make([]found, 0, min(aheadMost, end.Shard-ref.Shard))
	var buf []byte
	a.Scan(record.KeyResult(ref), record.KeyResult(end), func(k, v []byte) bool {
		shard := record.ParseTaskPart(k).Shard
		if len(a.some) == aheadMost || len(buf)+len(v) > aheadBytes && len(a.some) > 0 {
			a.known = shard
			return false
		}
		from := len(buf)
		buf = append(buf, v...) // a new piece of memory leaves those before it as they are
		a.some = append(a.some, found{shard, buf[from:len(buf):len(buf)]})
		return true
	})
}
