package unique

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/golden"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestGolden_Records(t *testing.T) {
	id := record.JobID(golden.ID)
	un := &uniqueKey{Holder: id, Next: id, started: true, until: 300, since: 200, merged: []record.JobID{id}}
	line := &uniqueKey{Holder: id, queue: keyQueue{first: 2, last: 300, count: 5}}
	kept := &uniqueKey{Holder: id, Next: id, cancellation: id}
	golden.Test(t, []golden.Record{
		{Name: "unique key", Encode: un.encode, Decode: func(b []byte) any { return DecodeUniqueKey(b) }, Want: un},
		{Name: "unique key with a queue", Encode: line.encode, Decode: func(b []byte) any { return DecodeUniqueKey(b) }, Want: line},
		{Name: "unique key in a cancellation", Encode: kept.encode,
			Decode: func(b []byte) any { return DecodeUniqueKey(b) }, Want: kept},
	})
}
