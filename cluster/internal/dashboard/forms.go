package dashboard

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
)

// This file parses form fields. An empty field gives 0.

func numberField(form url.Values, field string) (uint64, error) {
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

// durationField parses a duration as the command line does: 90s, 5m, 2h30m, 30d, 2w1d.
func durationField(form url.Values, field string) (ms int64, err error) {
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

// timeValue parses a date and time. It is in UTC, like all times in the dashboard.
func timeValue(form url.Values, field string) (ms int64, err error) {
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

func inputField(form url.Values) ([]byte, error) {
	input := cmp.Or(strings.TrimSpace(form.Get("input")), "null")
	var compact bytes.Buffer // the form may have indented it
	if err := json.Compact(&compact, []byte(input)); err != nil {
		return nil, fmt.Errorf("the input is not JSON: %w", err)
	}
	return compact.Bytes(), nil
}

// oneTask returns the encoded graph of a job with a single task.
func oneTask(task, queue string) ([]byte, error) {
	b := dag.NewBuilder(task)
	b.Output(b.Task(task, dag.Step{Task: task, Input: dag.Input(), Options: dag.Options{Queue: queue}}))
	graph, err := b.Build()
	if err != nil {
		return nil, wording.Error(err)
	}
	return dag.Encode(graph), nil
}
