package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// What people type into forms. An empty field is 0.

func number(form url.Values, field string) (uint64, error) {
	text := strings.TrimSpace(form.Get(field))
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number", text)
	}
	return n, nil
}

// lasting reads a time as the command line does: 90s, 5m, 2h30m, 30d, 2w1d.
func lasting(form url.Values, field string) (ms int64, err error) {
	text := strings.TrimSpace(form.Get(field))
	if text == "" {
		return 0, nil
	}
	wrong := fmt.Errorf("%q is not a duration: use a form such as 90s, 5m, 2h30m or 30d", text)
	var sum time.Duration
	rest := text
	for _, long := range []struct {
		unit string
		is   time.Duration
	}{{"w", 7 * 24 * time.Hour}, {"d", 24 * time.Hour}} {
		if before, after, ok := strings.Cut(rest, long.unit); ok {
			n, err := strconv.ParseUint(before, 10, 16)
			if err != nil {
				return 0, wrong
			}
			sum, rest = sum+time.Duration(n)*long.is, after
		}
	}
	if rest != "" {
		d, err := time.ParseDuration(rest)
		if err != nil || d < 0 {
			return 0, wrong
		}
		sum += d
	}
	if sum < time.Millisecond {
		return 0, wrong
	}
	return sum.Milliseconds(), nil
}

// instant reads the moment of a field for a date and a time, which is UTC here as everywhere in the pages.
func instant(form url.Values, field string) (ms int64, err error) {
	text := strings.TrimSpace(form.Get(field))
	if text == "" {
		return 0, nil
	}
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02 15:04:05", time.RFC3339} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("%q is not a valid time: use the form 2026-11-23 08:00, in UTC", text)
}

// setMap changes a map. What is left empty stays.
func setMap(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	q := &apiv1.SetMapRequest{Id: form.Get("name"), Namespace: form.Get("namespace"), Step: form.Get("step")}
	parallel, err := number(form, "parallel")
	if err != nil {
		return "", err
	}
	tolerate, err := number(form, "tolerate")
	if err != nil {
		return "", err
	}
	if strings.TrimSpace(form.Get("parallel")) != "" {
		q.MaxParallel = new(uint32(min(parallel, math.MaxUint32)))
	}
	if strings.TrimSpace(form.Get("tolerate")) != "" {
		q.Tolerate = &tolerate
	}
	_, err = call(ctx, api.SetMap, q)
	return "", err
}

func document(form url.Values) ([]byte, error) {
	input := cmp.Or(strings.TrimSpace(form.Get("input")), "null")
	if err := json.Unmarshal([]byte(input), new(json.RawMessage)); err != nil {
		return nil, fmt.Errorf("the input is not JSON: %w", err)
	}
	return []byte(input), nil
}

// oneTask is the graph of a job that is one task.
func oneTask(task, queue string) ([]byte, error) {
	b := dag.NewBuilder(task)
	b.Output(b.Task(task, dag.Step{Task: task, Input: dag.Input(), Options: dag.Options{Queue: queue}}))
	graph, err := b.Build()
	if err != nil {
		return nil, err
	}
	return dag.Encode(graph), nil
}

// moveJob gives a job that waits another start time.
func moveJob(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	at, err := instant(form, "at")
	if err == nil && at == 0 {
		err = errors.New("a start time is required")
	}
	if err != nil {
		return "", err
	}
	_, err = call(ctx, api.StartJob, &apiv1.StartJobRequest{Id: form.Get("name"), Namespace: form.Get("namespace"), NotBeforeMs: at})
	return "", err
}

// setQueue changes what a form has a value for. The other settings stay.
func setQueue(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	s := new(apiv1.QueueSettings)
	var problems []error
	length := func(field string) int64 {
		ms, err := lasting(form, field)
		problems = append(problems, err)
		return ms
	}
	count := func(field string) uint64 {
		n, err := number(form, field)
		problems = append(problems, err)
		return n
	}
	if ms := length("ageing"); ms > 0 {
		s.AgeingMs = &ms
	}
	if form.Get("weight") != "" {
		s.Weights = map[string]uint32{form.Get("partition"): uint32(min(count("weight"), 1<<31))}
	}
	keep := &apiv1.Retention{AgeMs: length("keep_age"), Count: count("keep_count")}
	switch form.Get("keep") {
	case "SUCCESS":
		s.Success = keep
	case "FAILURE":
		s.Failure = keep
	case "CANCELED":
		s.Canceled = keep
	}
	if form.Get("budget") != "" {
		s.Budget = &apiv1.Budget{Jobs: count("budget")}
	}
	if err := errors.Join(problems...); err != nil {
		return "", err
	}
	_, err := call(ctx, api.SetQueue, &apiv1.SetQueueRequest{Name: &apiv1.QueueName{Namespace: form.Get("namespace"), Queue: form.Get("name")}, Settings: s})
	return "", err
}

// limitOf is the limit that a form is about: its identity, and the numbers of a new one.
func limitOf(form url.Values) (*apiv1.Limit, error) {
	n, err := number(form, "n")
	period, periodErr := lasting(form, "period")
	burst, burstErr := number(form, "burst")
	return &apiv1.Limit{Namespace: form.Get("namespace"), Scope: form.Get("scope"), Name: strings.TrimSpace(form.Get("name")), Kind: form.Get("kind"),
		PerPartition: form.Get("per_partition") == "true", N: n, PeriodMs: period, Burst: burst}, errors.Join(err, periodErr, burstErr)
}

func setLimit(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	l, err := limitOf(form)
	if err != nil {
		return "", err
	}
	if l.GetKind() == "CONCURRENCY" {
		l.PeriodMs, l.Burst = 0, 0
	}
	_, err = call(ctx, api.SetLimit, &apiv1.SetLimitRequest{Limit: l})
	return "", err
}

func deleteLimit(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	l, err := limitOf(form)
	if err != nil {
		return "", err
	}
	_, err = call(ctx, api.DeleteLimit, &apiv1.DeleteLimitRequest{Limit: l})
	return "", err
}

// setSchedule makes a schedule, or changes the times and the input of one that there is.
func setSchedule(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	ns, name := form.Get("namespace"), strings.TrimSpace(form.Get("name"))
	s := &apiv1.Schedule{Namespace: ns, Name: name, Input: &apiv1.Value{Inline: []byte("null")}}
	if form.Get("task") == "" {
		stored, err := call(ctx, api.GetSchedule, &apiv1.GetScheduleRequest{Namespace: ns, Name: name})
		if err != nil {
			return "", err
		}
		s = stored.GetSchedule().GetSchedule()
	} else {
		graph, err := oneTask(strings.TrimSpace(form.Get("task")), form.Get("queue"))
		if err != nil {
			return "", err
		}
		s.Graph = graph
	}
	every, err := lasting(form, "every")
	if err != nil {
		return "", err
	}
	jitter, err := lasting(form, "jitter")
	if err != nil {
		return "", err
	}
	s.Cron, s.Zone, s.EveryMs, s.JitterMs = strings.TrimSpace(form.Get("cron")), strings.TrimSpace(form.Get("zone")), every, jitter
	s.Missed, s.Overlap = form.Get("missed"), form.Get("overlap")
	if strings.TrimSpace(form.Get("input")) != "" {
		input, err := document(form)
		if err != nil {
			return "", err
		}
		s.Input = &apiv1.Value{Inline: input}
	}
	if _, err := call(ctx, api.SetSchedule, &apiv1.SetScheduleRequest{Schedule: s}); err != nil {
		return "", err
	}
	return address("schedule", "name", name, "namespace", ns), nil
}

// backfill makes the jobs of past ticks, page by page.
func backfill(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	from, err := instant(form, "from")
	to, toErr := instant(form, "to")
	if err := errors.Join(err, toErr); err != nil {
		return "", err
	}
	if from == 0 {
		return "", errors.New("a start time is required")
	}
	if to == 0 {
		to = time.Now().UnixMilli() - 1000
	}
	for made := uint64(0); ; {
		res, err := call(ctx, api.BackfillSchedule, &apiv1.BackfillScheduleRequest{Namespace: form.Get("namespace"), Name: form.Get("name"), FromMs: from, ToMs: to})
		if err != nil {
			return "", err
		}
		if made += res.GetCreated(); res.GetNextMs() == 0 {
			return "", nil
		}
		if from = res.GetNextMs(); made >= bulkMax {
			return "", fmt.Errorf("%d jobs were created: when they have finished, continue from %s", made, time.UnixMilli(from).UTC().Format(time.DateTime))
		}
	}
}

// createBatch makes an open batch; programs put jobs into it by its id.
func createBatch(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	res, err := call(ctx, api.CreateBatch, &apiv1.CreateBatchRequest{Namespace: form.Get("namespace"), Name: form.Get("name")})
	return address("batch", "id", res.GetId(), "namespace", form.Get("namespace")), err
}
