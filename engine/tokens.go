package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// SetToken lets in whoever knows a secret.
func (e *Engine) SetToken(ctx context.Context, c *fsmpb.SetToken) (index uint64, err error) {
	return e.operate(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetToken{SetToken: c}})
}

// DeleteToken makes a token worth nothing.
func (e *Engine) DeleteToken(ctx context.Context, name string) (index uint64, err error) {
	return e.operate(ctx, &fsmpb.Command{Kind: &fsmpb.Command_DeleteToken{DeleteToken: &fsmpb.DeleteToken{Name: name}}})
}

// SetNodeRemoved revokes the certificates of a node that leaves the cluster, or readmits the node.
func (e *Engine) SetNodeRemoved(ctx context.Context, node string, removed bool) error {
	_, err := e.operate(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetNodeRemoved{SetNodeRemoved: &fsmpb.SetNodeRemoved{Node: node, Removed: removed}}})
	return err
}
