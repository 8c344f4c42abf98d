//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package tokens

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) SetToken(c *fsmpb.SetToken) txn.Answer { return SetToken(t.Core(), c) }

func (t Tx) DeleteToken(c *fsmpb.DeleteToken) txn.Answer { return DeleteToken(t.Core(), c) }

func (t Tx) SetNodeRemoved(c *fsmpb.SetNodeRemoved) txn.Answer { return SetNodeRemoved(t.Core(), c) }
