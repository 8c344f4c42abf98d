//go:build full

package flows

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// runOn runs W11 in virtual time, on a system that takes 250 ms and then calls workflow.
func runOn(t *testing.T, workflow func(Input) (int, error)) (result map[string]any, err error) {
	t.Setenv("PEER_SECONDS", "")
	client := func(_ context.Context, _ Kind, in Input) (int, error) {
		time.Sleep(250 * time.Millisecond)
		return workflow(in)
	}
	system := System{Connect: func() (Client, error) { return client, nil }}
	synctest.Test(t, func(t *testing.T) {
		result, err = Workloads["W11"].Run(t.Context(), system)
	})
	return result, err
}

func sequence(in Input) (int, error) {
	n := in.ID
	for range Length {
		n = Step(n)
	}
	return n, nil
}

func TestRun_ReportsTheRateAndLatencyOfAKnownSystem(t *testing.T) {
	got, err := runOn(t, sequence)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]any{
		"seconds": 30.0, "concurrency": 64, "workflows": 7680, "workflows_per_s": 256.0,
		"paced_per_s": 5.0, "paced_n": 150, "paced_p50_ms": 250.0, "paced_p99_ms": 250.0,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestRun_RejectsAFaultySystem(t *testing.T) {
	for _, c := range []struct {
		name     string
		workflow func(Input) (int, error)
		want     string
	}{
		{
			name:     "failure",
			workflow: func(Input) (int, error) { return 0, errors.New("disk full") },
			want:     "disk full",
		},
		{
			name:     "result of another workflow",
			workflow: func(in Input) (int, error) { return sequence(Input{ID: in.ID + 1}) },
			want:     "returned",
		},
		{
			name:     "skipped steps",
			workflow: func(in Input) (int, error) { return in.ID + Length, nil },
			want:     "ran 0 steps, want 320",
		},
		{
			name: "repeated step",
			workflow: func(in Input) (int, error) {
				Step(in.ID)
				return sequence(in)
			},
			want: "ran 384 steps, want 320",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, err := runOn(t, c.workflow); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got error %v, want one with %q", err, c.want)
			}
		})
	}
}
