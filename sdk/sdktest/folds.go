package sdktest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// A small test's list fits into one node of a fold's tree, so a handler that is not associative
// passes it. One node of each fold is therefore computed again from two parts. Only Explore does
// that, because another test may count the calls of its handlers.

type foldID struct{ workflow, step string }

// foldSample is the largest node on the first level of a fold.
type foldSample struct {
	job, step   string
	items       []json.RawMessage
	result      []byte
	leaf, merge sdk.Handler
	skip        error // why the handlers must not be called again
}

// watchFolds keeps a sample of each fold.
func (h *harness) watchFolds(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	info := sdk.Info(ctx)
	var items []json.RawMessage
	isLeaf := dag.NodeOf(info.Shard).Level == 1
	if !isLeaf || !h.script.baseline || json.Unmarshal(input, &items) != nil {
		return next(ctx, input)
	}
	result, err := next(ctx, input)
	if err != nil {
		return result, err
	}
	sample := &foldSample{job: info.Job, step: info.Step, items: items, result: bytes.Clone(result)}
	h.mu.Lock()
	defer h.mu.Unlock()
	id := foldID{info.Workflow, info.Step}
	if kept := h.folds[id]; kept == nil || len(kept.items) < len(items) {
		h.folds[id] = sample
	}
	return result, nil
}

// completeFolds returns the samples with their handlers.
func (h *harness) completeFolds(ctx context.Context) []*foldSample {
	h.mu.Lock()
	samples := slices.Collect(maps.Values(h.folds))
	h.mu.Unlock()
	for _, f := range samples {
		f.skip = h.findHandlers(ctx, f)
	}
	return samples
}

func (h *harness) graphOf(ctx context.Context, job string) (*dag.Graph, error) {
	request := &apiv1.ReadValueRequest{Id: job, What: &apiv1.ReadValueRequest_Graph{Graph: true}}
	doc, err := private.Of(h.client).ReadValue(ctx, request)
	if err != nil {
		return nil, err
	}
	return dag.Decode(doc)
}

// findHandlers reads the job's graph, because a fold of one node never runs its merge task.
func (h *harness) findHandlers(ctx context.Context, f *foldSample) error {
	switch {
	case h.script.plan == nil:
		return errors.New("use sdktest.Explore")
	case h.script.realTime():
		return errors.New("with RealTime, further calls could have real effects")
	}
	graph, err := h.graphOf(ctx, f.job)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(graph.Steps, func(s dag.Step) bool { return s.Name == f.step })
	if i < 0 {
		return errors.New("its job has continued with another graph")
	}
	step := graph.Steps[i]
	merge := cmp.Or(step.Merge, step.Task)
	f.leaf = h.tasks[step.Task].Run
	f.merge = h.tasks[merge].Run
	switch {
	case step.Options.AtMostOnce:
		return errors.New("it runs at most once")
	case f.merge == nil:
		return fmt.Errorf("task %s has no handler", merge)
	case len(f.items) < 3:
		return errors.New("it had fewer than three items")
	}
	return nil
}

// checkFolds warns of the folds whose results depend on their grouping, or may. It returns
// remarks for a verdict.
func (s *script) checkFolds(t *testing.T, samples []*foldSample) (gaps []string) {
	for _, f := range samples {
		switch other, err := f.regroup(t); {
		case err != nil:
			gaps = append(gaps, "the fold "+f.step+" was not checked")
			s.logf(t, "warning: the grouping of the fold %s was not checked: %v", f.step, err)
		case other != nil:
			gaps = append(gaps, "the fold "+f.step+" depends on its grouping")
			s.logf(t, "warning: the fold %s depends on its grouping: %d items give %.200s at once, but %.200s in "+
				"two groups. Longer lists are folded in groups, so the handler must be associative: "+
				"for a mean or a count, see sdk.FoldTo", f.step, len(f.items), f.result, other)
		}
	}
	return gaps
}

// regroup returns a different result of another grouping, or nil.
func (f *foldSample) regroup(t *testing.T) ([]byte, error) {
	if f.skip != nil {
		return nil, f.skip
	}
	var err error
	fold := func(handler sdk.Handler, items ...json.RawMessage) (result []byte) {
		if err == nil {
			result, err = callAlone(t, handler, items)
		}
		return result
	}
	if again := fold(f.leaf, f.items...); !similarJSON(again, f.result) {
		return nil, cmp.Or(err, errors.New("its result differs from call to call"))
	}
	for _, n := range []int{1, len(f.items) - 1} { // equal halves would hide a mean
		other := fold(f.merge, fold(f.leaf, f.items[:n]...), fold(f.leaf, f.items[n:]...))
		if err != nil || !similarJSON(other, f.result) {
			return other, err
		}
	}
	if !slices.ContainsFunc(f.items, func(item json.RawMessage) bool { return !bytes.Equal(item, f.items[0]) }) {
		return nil, errors.New("all its items are equal, which would hide a mean")
	}
	return nil, nil
}

// callAlone calls a handler without a cluster, as the task of a new job.
func callAlone(t *testing.T, handler sdk.Handler, items []json.RawMessage) (_ []byte, err error) {
	input, err := json.Marshal(items)
	if err != nil {
		return nil, err
	}
	defer closeIdleConnections()
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("its handler panics for %.200s: %v", input, v)
		}
	}()
	// In a cleanup, the test's context has ended.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(Context(t)), 24*time.Hour)
	defer cancel()
	return handler(ctx, input)
}

// similarJSON compares documents, except for what a correct fold may vary: the rounding of
// fractions, and the order of a list, which often comes from a map.
func similarJSON(a, b []byte) bool {
	decode := func(doc []byte) (v any) {
		d := json.NewDecoder(bytes.NewReader(doc))
		d.UseNumber()
		_ = d.Decode(&v) // the SDK has encoded it
		return v
	}
	return bytes.Equal(a, b) || similar(decode(a), decode(b))
}

func similar(a, b any) bool {
	switch a := a.(type) {
	case json.Number:
		b, ok := b.(json.Number)
		return ok && similarNumbers(a, b)
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, similar)
	case []any:
		b, ok := b.([]any)
		return ok && (slices.EqualFunc(a, b, similar) || slices.EqualFunc(sortedByText(a), sortedByText(b), similar))
	}
	return a == b
}

func similarNumbers(a, b json.Number) bool {
	const absolute = 1e-9 // for a sum that cancels to zero
	if !strings.ContainsAny(string(a+b), ".eE") {
		return a == b
	}
	x, _ := a.Float64()
	y, _ := b.Float64()
	relative := 1e-11
	if mayBeFloat32(x) && mayBeFloat32(y) {
		relative = 1e-5
	}
	return a == b || math.Abs(x-y) <= absolute+relative*math.Abs(x)
}

// mayBeFloat32 reports whether a float32 is written with the same digits as x.
func mayBeFloat32(x float64) bool {
	return strconv.FormatFloat(x, 'e', -1, 32) == strconv.FormatFloat(x, 'e', -1, 64)
}

func sortedByText(list []any) []any {
	byText := func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) }
	return slices.SortedFunc(slices.Values(list), byText)
}
