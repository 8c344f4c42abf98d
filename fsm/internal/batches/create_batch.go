package batches

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	// BatchRetainMS is how long a batch is kept after it ends, by default: 7 days.
	BatchRetainMS = 7 * 24 * 3_600_000
	// callbackDataMax limits the data that a submitter adds to a callback's input, in bytes.
	callbackDataMax = 64 << 10
)

// CreateBatch creates an empty, open batch, for Client.NewBatch. Repeating the command returns
// Existing and changes nothing.
//
// Refusals: INVALID (ID, names, times, or a callback's graph or data), TOO_LARGE, TYPE_MISMATCH,
// CONFLICT (the ID belongs to a batch with other settings).
func CreateBatch(t *txn.Tx, c *fsmpb.CreateBatch) txn.Answer {
	id, ok := record.JobIDOf(c.Batch)
	switch {
	case !ok:
		return txn.Reject(refusal.CodeInvalid, "a batch id has 16 bytes that are not all zero (a ULID)")
	case !refusal.ValidName(c.Namespace):
		return txn.Reject(refusal.CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	case c.Name != "" && !refusal.ValidName(c.Name):
		return txn.Reject(refusal.CodeInvalid, "a batch name must be at most 255 bytes, without control characters")
	case c.ExpiresMs < 0 || c.RetainMs < 0:
		return txn.Reject(refusal.CodeInvalid, "a batch cannot expire or be removed before 1970")
	}
	all := [numCallbacks]*fsmpb.BatchCallback{onDeath: c.OnDeath, onComplete: c.OnComplete, onSuccess: c.OnSuccess}
	settings := encodeCallbacks(c, all)
	if raw := t.Get(keyBatch(id)); raw != nil {
		if !sameSettings(t, t.MustGet(keyBatchCallbacks(id)), settings, c) || decodeBatch(id, raw).deleting {
			return txn.Reject(refusal.CodeConflict, "batch %s already exists with different settings: choose a new id", id)
		}
		return txn.Answer{Job: id, Existing: true, Batch: readBatch(t, id).state}
	}
	for _, cb := range all {
		if r := checkCallback(t, c.Namespace, cb); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if c.ExpiresMs != 0 && c.ExpiresMs <= t.Wall {
		return txn.Reject(refusal.CodeInvalid, "the batch's expiry time is in the past: the time now is %d", t.Wall)
	}
	b := &batch{
		id: id, namespace: c.Namespace, name: c.Name, state: record.BatchOpen, createdMS: t.Now, expiresMS: t.Clock().Elapsed(c.ExpiresMs),
		retainMS: min(cmp.Or(c.RetainMs, BatchRetainMS), dag.MaxDurationMS),
	}
	for i, cb := range all {
		if cb != nil {
			b.hasCallbacks |= 1 << i
		}
	}
	t.Set(keyBatchCallbacks(id), withCallScopes(t, settings, all))
	setBatch(t, b)
	t.Counters().BatchesCreated++
	return txn.Answer{Job: id, Batch: b.state}
}

// sameSettings reports whether the settings of the command c repeat the stored ones. Graphs count
// as equal if they differ only in their types, which the first request may have predated.
func sameSettings(t *txn.Tx, stored, settings []byte, c *fsmpb.CreateBatch) bool {
	if same := bytes.HasPrefix(stored, settings); same || !t.Since(meta.VersionTypedValues) {
		return same
	}
	t.Spend((len(stored) + len(settings)) / graphBytesPerCost)
	untyped := func(graph []byte) []byte {
		if plain := dag.WithoutTypes(graph); plain != nil {
			return plain
		}
		return graph
	}
	old, repeated := decodeCallbacks(stored), decodeCallbacks(settings)
	for i, cb := range repeated {
		if cb != nil && bytes.Equal(untyped(cb.Graph), untyped(old[i].GetGraph())) {
			cb.Graph = old[i].GetGraph()
		}
	}
	return bytes.HasPrefix(stored, encodeCallbacks(c, repeated))
}

// graphBytesPerCost is how many bytes of a graph are decoded and encoded per unit of entry budget.
const graphBytesPerCost = 20

// checkCallback rejects a callback whose job could not be submitted.
func checkCallback(t *txn.Tx, namespace string, cb *fsmpb.BatchCallback) *refusal.Refusal {
	if cb == nil {
		return nil
	}
	g, err := t.Graph(job.GraphHashOf(cb.Graph), cb.Graph)
	switch {
	case err != nil:
		return refusal.New(refusal.CodeInvalid, "the graph of a callback cannot be used: %v", err)
	case len(cb.Data) > callbackDataMax:
		return refusal.New(refusal.CodeTooLarge,
			"the callback data has %d bytes, the limit is %d: store it elsewhere and pass a reference",
			len(cb.Data), callbackDataMax)
	case !json.Valid(cb.Data):
		return refusal.New(refusal.CodeInvalid, "the callback data is not valid JSON: use null for no data")
	case cb.RetainMs < 0:
		return refusal.New(refusal.CodeInvalid, "the retention of a callback is negative")
	}
	if r := submit.CheckTaskTypes(t, g, namespace); r != nil {
		return r
	}
	return t.Env.CheckNames(namespace, job.QueuesOf(g), job.KindsOf(g))
}

// encodeCallbacks encodes the immutable part of a batch: its callbacks and the other settings that
// it was created with.
func encodeCallbacks(c *fsmpb.CreateBatch, all [numCallbacks]*fsmpb.BatchCallback) []byte {
	e := record.NewEncoder(64)
	e.Str(c.Namespace)
	e.Str(c.Name)
	e.Int(c.ExpiresMs)
	e.Int(c.RetainMs)
	for _, cb := range all {
		e.Bool(cb != nil)
		e.Bytes(cb.GetGraph())
		e.Bytes(cb.GetData())
		e.Int(cb.GetRetainMs())
	}
	return e
}

// withCallScopes appends the callbacks' scopes to encoded settings, if any has one. They say who
// created the batch, so a repeated creation is not compared with them.
func withCallScopes(t *txn.Tx, settings []byte, all [numCallbacks]*fsmpb.BatchCallback) []byte {
	e, scoped := record.Encoder(settings), false
	for _, cb := range all {
		e.Uint(uint64(len(cb.GetCallScope())))
		for _, queue := range cb.GetCallScope() {
			e.Str(queue)
			scoped = true
		}
	}
	if !scoped || !t.Since(meta.VersionFunctions) {
		return settings
	}
	return e
}

func decodeCallbacks(raw []byte) (all [numCallbacks]*fsmpb.BatchCallback) {
	d := record.NewDecoder("batch callbacks", raw)
	d.Str()
	d.Str()
	d.Int()
	d.Int()
	for i := range all {
		present := d.Bool()
		cb := &fsmpb.BatchCallback{Graph: d.Bytes(), Data: d.Bytes(), RetainMs: d.Int()}
		if present {
			all[i] = cb
		}
	}
	if len(d.Rest) > 0 {
		for _, cb := range all {
			for n := d.Uint(); n > 0 && !d.Bad; n-- {
				if queue := d.Str(); cb != nil {
					cb.CallScope = append(cb.CallScope, queue)
				}
			}
		}
	}
	d.End()
	return all
}
