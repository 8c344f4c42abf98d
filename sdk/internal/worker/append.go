package worker

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/streams"
)

const appendInBody = "each replay would repeat Stream.Append outside a step: call it inside durable.Step"

// Append adds a value to an output stream of the job.
func (a *Attempt) Append(ctx context.Context, key streams.Key, v any, encode func(any) ([]byte, error)) error {
	if x := replay.InBody(ctx); x != nil {
		x.Effect(appendInBody)
	}
	if err := a.appendValue(ctx, key, v, encode); err != nil {
		return fmt.Errorf("sdk: append to stream %s: %w", key.Name, err)
	}
	return nil
}

func (a *Attempt) appendValue(ctx context.Context, key streams.Key, v any, encode func(any) ([]byte, error)) error {
	step, _ := replay.StepOf(ctx)
	admit := func() error {
		if f := a.function.Load(); f != nil && (step == nil || step != f.step.Load()) {
			return fmt.Errorf("%w: a function can append only while the step of the context is running",
				sdkerr.ErrInvalid)
		}
		return nil
	}
	if err := admit(); err != nil {
		return err
	}
	if a.output.Load() == nil {
		a.output.CompareAndSwap(nil, streams.NewWriter(a.sendValues, sdkerr.ErrStreamFull))
	}
	w := a.output.Load()
	doc, err := encode(v)
	if err != nil {
		return err
	}
	if _, isChecked := v.(string); !isChecked && w.NoteReplacement(doc) {
		a.WarnOfMistake("a stream value has the replacement character U+FFFD, perhaps for a part of a character: "+
			"append whole characters, or use []byte", "stream", key.Name)
	}
	key.Saves = a.saved.seq.Load()
	if key.SubStep, err = a.subStepOfValue(ctx, key.Name, w); err != nil {
		return err
	}
	if step != nil && a.Strict() {
		key.Owner = checkpointOwner(step.KeySuffix())
	}
	return w.Append(ctx, key, doc, admit)
}

// sendValues outlasts the attempt's context, because the result of a handler that ignores a stop
// still counts, and needs its values. The cluster rejects them if the lease has ended.
func (a *Attempt) sendValues(r streams.Request) error {
	s := a.session
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(a.ctx))
	defer cancel(nil)
	defer context.AfterFunc(s.life, func() { cancel(sdkerr.ErrDraining) })()
	q := &apiv1.AppendStreamRequest{
		Fence: a.fence.proto(), Job: a.msg.Job, Step: a.msg.Task.GetStep(), Shard: a.msg.Task.GetShard(),
		Sequence: r.Sequence, Overflow: r.Overflow,
	}
	q.Session = s.key()
	for _, b := range r.Batches {
		values, err := s.client.SealWhole(b.Values)
		if err != nil {
			return err
		}
		s.client.Retain(a.msg.Job, values)
		q.Batches = append(q.Batches, &apiv1.StreamBatch{
			Name: b.Name, Values: values, TopLevel: true, Saves: b.Saves, SubStep: b.SubStep, Owner: b.Owner,
		})
	}
	err := s.client.CallForTask(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.AppendStream(ctx, q)
		return err
	})
	if err == nil {
		a.noteAppend(r.Sequence)
	}
	return err
}

// appendCounts remembers the appends of each attempt until its result is acknowledged, so that a
// restored cluster can tell whether it has them all.
type appendCounts struct {
	all  map[fence]*apiv1.AppendCount
	kept int // by the last call of keep
}

// keep forgets the attempts that are not held, and returns the counts of the others.
func (c *appendCounts) keep(held []*apiv1.Fence) (counts []*apiv1.AppendCount) {
	before := c.all
	c.all = map[fence]*apiv1.AppendCount{}
	for _, f := range held {
		if count := before[fenceOf(f)]; count != nil {
			c.all[fenceOf(f)] = count
			counts = append(counts, count)
		}
	}
	c.kept = len(counts)
	return counts
}

// noteAppend also forgets finished attempts now and then, so that other tasks pay nothing for that.
func (a *Attempt) noteAppend(count uint64) {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := &s.appends; c.all == nil || len(c.all) > 2*c.kept+s.scheduler.slots {
		c.keep(s.held())
	}
	// The copy of the task does not retain the assignment's input.
	s.appends.all[a.fence] = &apiv1.AppendCount{Fence: a.fence.proto(), Task: proto.CloneOf(a.msg.Task), Count: count}
}

// flushStreams waits until the values that the attempt has appended are stored.
func (a *Attempt) flushStreams(ctx context.Context) error {
	if w := a.output.Load(); w != nil {
		if err := w.Flush(ctx); err != nil {
			return fmt.Errorf("store the values of a stream: %w", err)
		}
	}
	return nil
}

// EndOutput stores the values of a task or step that has returned err, and returns its outcome.
func (a *Attempt) EndOutput(err error) error {
	w := a.output.Load()
	if w == nil {
		return err
	}
	defer w.Reset() // a function may handle the failure, and run further steps
	if err != nil {
		_ = w.Flush(a.ctx) // the step's own error says more
		return err
	}
	return a.flushStreams(context.WithoutCancel(a.ctx))
}
