package data

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

// Strict returns a copy that fails if the job has a notice about values, or if one of the jobs has
// whose tables reach it through sources and parameters. A workflow that exports the copy's result
// also fails if the layout cannot hold a value. Either happens before a part in the destination is
// changed. But a value that cannot be written at all, such as NaN in JSON, may fail the export after
// it has removed _SUCCESS.
//
// It also fails if a single record of an input file has no value for a field. Pointers, slices and
// omitempty fields need none, and strings may be null.
//
// A notice ends with its kind and field, as in [absent:coupon]. To accept one, pass that label
// without the brackets. Strict panics on text that is not a label.
// Records that [Source.SkipBad] allows do not fail the job.
//
// The copy has a task of its own, so its jobs wait for a worker that has registered the copy, or an
// exporting workflow declared from it. That worker's labels apply.
func (r *Reduction[In, K, V, Out]) Strict(accepted ...string) *Reduction[In, K, V, Out] {
	return r.funcs.declare(r.program.withStrict(accepted), r.options)
}

//go:noinline
func (p *program) withStrict(accepted []string) *program {
	own := *p
	own.strict = true
	own.accepted = slices.Concat(p.accepted, accepted)
	for _, label := range accepted {
		if !mapreduce.IsLabel(label) {
			const want = `the kind and field at the end of a notice, such as "absent:coupon"`
			panic(fmt.Sprintf("data: %s: Strict(%q) needs %s", p.name, label, want))
		}
	}
	return &own
}

func (p *program) accepts(notice string) bool { return mapreduce.HasLabel(notice, p.accepted) }

// doubtsOf returns the texts of the notices about values.
func doubtsOf(c Counters) (texts []string) {
	for _, n := range mapreduce.Doubts(c) {
		texts = append(texts, n.Name)
	}
	return texts
}

// addGate adds the step "strict" if the job needs it, and returns the options of the step "finish".
// That makes the same check, but a worker of an earlier deployment could run it.
func addGate[T any](p *program, results sdk.Ref[[]T], parts func([]T) []reduceOutput) []sdk.StepOption {
	options := []sdk.StepOption{sdk.StepName("finish")}
	if !p.strict {
		return options
	}
	gate := ownTask(p.name+mapreduce.GateSuffix, func(ctx context.Context, results []T) (mapreduce.Verdict, error) {
		return p.gate(ctx, parts(results))
	})
	return append(options, sdk.After(sdk.Then(results, gate, sdk.StepName("strict"))))
}

func (p *program) gate(ctx context.Context, made []reduceOutput) (mapreduce.Verdict, error) {
	t, err := p.table(made)
	if err != nil || len(made) == 0 {
		return mapreduce.Verdict{}, err
	}
	l, err := p.lineageOf(ctx, made, t.Counters)
	if err != nil {
		return mapreduce.Verdict{}, err
	}
	return p.verdict(ctx, l.Notices)
}

// verdict also logs the accepted notices, for a node that cannot read the result. They have the
// level of the notices themselves, so that a log has both or neither.
func (p *program) verdict(ctx context.Context, texts []string) (mapreduce.Verdict, error) {
	if err := p.rejectNotices(ctx, texts); err != nil {
		return mapreduce.Verdict{}, err
	}
	for _, text := range texts {
		sdk.Log(ctx).Warn(mapreduce.AcceptedPrefix + text)
	}
	return mapreduce.Verdict{Accepted: texts}, nil
}

// rejectNotices returns the error of a strict job with a notice that it does not accept, or nil.
func (p *program) rejectNotices(ctx context.Context, texts []string) error {
	const maxQuoted = 3
	texts = slices.DeleteFunc(slices.Clone(texts), p.accepts)
	if !p.strict || len(texts) == 0 {
		return nil
	}
	for _, text := range texts {
		sdk.Log(ctx).Warn(text)
	}
	quoted := strings.Join(texts[:min(len(texts), maxQuoted)], "; ")
	if len(texts) > maxQuoted {
		quoted += fmt.Sprintf("; and %d more in the job's log", len(texts)-maxQuoted)
	}
	return sdk.Permanent(fmt.Errorf("the job is strict, and has a notice: %s. Fix the cause and start a new run, "+
		"since a retry does not read the input again, or pass the label in brackets to Strict", quoted))
}
