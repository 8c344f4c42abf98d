//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package audit

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) Note(by *fsmpb.Deed) { Note(t.Core(), by) }

func (t Tx) FireDeed(ref record.TaskRef) { FireDeed(t.Core(), ref) }
