package sdk

import (
	"context"
	"fmt"
	"reflect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Save stores a checkpoint of the running task, replacing the previous one. When it returns, a
// majority of nodes has the checkpoint, and the next attempt can read it with [Saved] whichever
// worker or node fails. It is deleted when the task succeeds, and kept for a retry if the task
// fails or is canceled.
//
// A checkpoint may have 256 KiB of JSON ([ErrTooLarge]), and a task may save 1 MiB in total,
// including the results of [Once]. Exceeding that is a permanent error. Each call costs a round trip
// and a log entry, so save after seconds of work rather than after each item. Save fails once the
// handler has been stopped, and panics outside a task.
func Save[T any](ctx context.Context, v T) error {
	return saveCheckpoint(ctx, v)
}

func saveCheckpoint(ctx context.Context, v any) error {
	a := worker.SavingAttempt(ctx, "Save")
	doc, err := encodeSaved(a, v)
	if err == nil {
		err = a.Save(ctx, doc)
	}
	if err != nil {
		return fmt.Errorf("sdk: save: %w", err)
	}
	return nil
}

// Saved reads the task's latest checkpoint, from this attempt or an earlier one, into v. If there
// is none, it returns false and leaves v unchanged. It panics outside a task.
func Saved[T any](ctx context.Context, v *T) (bool, error) {
	return loadCheckpoint(ctx, v)
}

func loadCheckpoint(ctx context.Context, v any) (bool, error) {
	a := worker.SavingAttempt(ctx, "Saved")
	doc, err := a.LastSaved(ctx)
	if err == nil && doc != nil {
		err = decodeSaved(ctx, a, doc, v)
	}
	if err != nil {
		return false, fmt.Errorf("sdk: saved: %w", err)
	}
	return doc != nil, nil
}

// Once is a durable sub-step of an ordinary task, with an idempotency key of its own:
//
//	receipt, err := sdk.Once(ctx, "debit", func(ctx context.Context) (string, error) {
//		return bank.Debit(ctx, sdk.Key(ctx), amount)
//	})
//
// Once runs fn and records the result, and later attempts of the task get that result without
// running fn. An error is not recorded. fn can run twice if the worker dies before the result is
// recorded.
//
// A compensation finds an effect by the key of its task or step. So in a task from [WithUndo], and in a
// step with durable.CompensateWithKey, one Once can use that key, and a second fails the attempt.
// Give each effect a pair of its own.
//
// name identifies the sub-step and must be the same in every attempt. A repeated name is a permanent
// error, so include the index in a loop. A name has 1 to 255 bytes, and a task may use 1,000 names. The
// size limits of [Save] apply. Sub-steps may run concurrently. Once panics outside a task.
func Once[T any](ctx context.Context, name string, fn func(context.Context) (T, error)) (T, error) {
	var out T
	err := runOnce(ctx, name, func(ctx context.Context) (any, error) { return fn(ctx) }, &out)
	return out, err
}

// runOnce implements Once. It decodes the result into out.
func runOnce(ctx context.Context, name string, fn func(context.Context) (any, error), out any) error {
	a := worker.SavingAttempt(ctx, "Once")
	if name == "" || len(name) > 255 {
		return Permanent(fmt.Errorf("sdk: once: %w: the name %.40q must have 1 to 255 bytes", ErrInvalid, name))
	}
	var failed error // fn's error, returned unwrapped
	doc, err := a.Once(ctx, name, func() ([]byte, error) {
		v, err := a.InSubStep(ctx, name, fn)
		if err != nil {
			failed = err
			return nil, err
		}
		return encodeSaved(a, v)
	})
	if failed != nil {
		return failed
	}
	if err == nil {
		err = decodeSaved(ctx, a, doc, out)
	}
	if err != nil {
		return fmt.Errorf("sdk: once %s: %w", name, err)
	}
	return nil
}

func encodeSaved(a *worker.Attempt, v any) ([]byte, error) {
	doc, err := encodeAny(v)
	if err != nil {
		return nil, Permanent(&CodecError{What: "checkpoint", Type: reflect.TypeOf(v).String(), Err: err})
	}
	client := ownerOf(a).client
	doc, err = client.seal(doc)
	client.retain(a.Assignment().GetJob(), true, doc)
	return doc, err
}

func decodeSaved(ctx context.Context, a *worker.Attempt, doc []byte, into any) error {
	doc, err := ownerOf(a).client.unseal(doc)
	if err != nil {
		return err
	}
	if err := decode(doc, into); err != nil {
		return Permanent(taskDecodeError(ctx, "checkpoint", doc, reflect.TypeOf(into).Elem(), err))
	}
	return nil
}

// SavedEntry is one saved value of a task. Slot 0 is the checkpoint; later slots are named
// sub-steps.
type SavedEntry = apiv1.Saved

// Saved lists the checkpoint and sub-steps of an unfinished task, decoded by the client's [Codec].
// step may be empty if the job has one step. shard is the item of an Each.
func (c *Client) Saved(ctx context.Context, id, step string, shard uint64) ([]*SavedEntry, error) {
	all, err := c.listSaved(ctx, id, step, shard)
	for _, s := range all {
		if err == nil {
			s.Data, err = c.unseal(s.Data)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("sdk: checkpoints of job %s: %w", id, err)
	}
	return all, nil
}

func (c *Client) listSaved(ctx context.Context, id, step string, shard uint64) (all []*apiv1.Saved, err error) {
	q := &apiv1.ListSavedRequest{Id: id, Namespace: c.cfg.Namespace, Step: step, Shard: shard}
	res, err := c.unary(ctx, readCall, rpc.ListSaved, q)
	return res.GetSaved(), err
}
