//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package namespaces

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) DeleteNamespace(c *fsmpb.DeleteNamespace) txn.Answer {
	return DeleteNamespace(t.Core(), c)
}

func (t Tx) FireNamespace(id uint64) { FireNamespace(t.Core(), id) }

func (t Tx) ResumeDeletions() { ResumeDeletions(t.Core()) }

func (t Tx) Describe(id uint64) string { return Describe(t.Core(), id) }

func (t Tx) Flush() { Flush(t.Core()) }

func (t Tx) SetNamespace(c *fsmpb.SetNamespace) txn.Answer { return SetNamespace(t.Core(), c) }

func (t Tx) Admit(c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin) *refusal.Refusal {
	return Admit(t.Core(), c, o, from)
}

func (t Tx) AtQuota(name string) bool { return AtQuota(t.Core(), name) }

func (t Tx) SendSignal(c *fsmpb.SendSignal) txn.Answer { return SendSignal(t.Core(), c) }

func (t Tx) Deleting(name string) *refusal.Refusal { return Deleting(t.Core(), name) }
