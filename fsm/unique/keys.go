package unique

import "github.com/fanfold/fanfold/fsm/record"

// KeyUnique returns the storage key of the unique key with hash h.
func KeyUnique(h record.KeyHash) []byte { return append(record.NewKey(record.TagUnique), h[:]...) }
