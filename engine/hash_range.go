package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// HashRange makes every replica hash about maxBytes of its state, starting at the key from, at the
// index that is returned. The cluster must be at fsm.VersionRangeHash or later.
func (e *Engine) HashRange(ctx context.Context, from []byte, maxBytes uint64) (index uint64, err error) {
	_, index, err = e.one(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{From: from, MaxBytes: maxBytes}}})
	return index, err
}
