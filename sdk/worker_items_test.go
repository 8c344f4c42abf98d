package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// together gives the worker items of a map as one assignment, under the fences 1.0, 1.1, ... Their shards begin at 10.
func (s *leaderStream) together(kind string, inputs ...string) {
	s.t.Helper()
	m := &apiv1.Assignment{
		Fence: &apiv1.Fence{Index: 1}, Task: &apiv1.Task{Step: 2, Shard: 10},
		Kind: kind, Step: "step", Job: "JOB", Attempt: 1, Input: []byte(inputs[0]), Queue: "default",
	}
	for _, in := range inputs[1:] {
		m.Items = append(m.Items, []byte(in))
	}
	s.send(&apiv1.WorkResponse{Assignments: []*apiv1.Assignment{m}})
}

// said reads reports until they cover n tasks, and describes each task's outcome with its position,
// oldest first.
func (s *leaderStream) said(n int) []string {
	s.t.Helper()
	var all []string
	for n > 0 {
		for _, r := range s.reports(1) {
			at := r.Fence.Pos
			if r.Task.Shard != 10+uint64(at) || r.Task.Step != 2 {
				s.t.Errorf("report %v", r)
			}
			text := fmt.Sprintf("%d: ", at)
			switch {
			case r.Items != nil:
				text += string(slices.Concat(r.Items...))
			case r.GetFailure() != nil:
				text += r.GetFailure().Error.Message
			case r.GetRelease():
				text += "back"
			default:
				text += string(r.GetResult().Inline) + " alone"
			}
			all = append(all, text)
			n -= max(1, len(r.Items))
			s.ack("", r)
		}
	}
	return all
}

func TestItems(t *testing.T) {
	digit := sdk.NewTask("digit", func(ctx context.Context, in int) (int, error) {
		info := sdk.Info(ctx)
		if want := fmt.Sprintf("JOB/step/%d", info.Shard); sdk.Key(ctx) != want || sdk.Fence(ctx) != 1<<20+info.Shard-10 {
			return 0, fmt.Errorf("key %s, fence %d", sdk.Key(ctx), sdk.Fence(ctx))
		}
		switch in {
		case 0:
			return 0, errors.New("zero")
		case 8:
			runtime.Goexit()
		case 9:
			time.Sleep(300 * time.Millisecond)
		case 7:
			sdk.Log(ctx).Info("seven")
		case 6:
			panic("six")
		}
		return in, nil
	})
	for name, c := range map[string]struct {
		in   string
		want string
	}{
		"one report":           {"12345", "0: 12345"},
		"one fails":            {"12045", "0: 12, 2: zero, 3: 45"},
		"the first fails":      {"045", "0: zero, 1: 45"},
		"the last one fails":   {"120", "0: 12, 2: zero"},
		"one panics":           {"162", "0: 1, 1: panic: six, 2: 2"},
		"one ends its thread":  {"182", "0: 1, 1: the function ended its goroutine by runtime.Goexit, 2: 2"},
		"one has lines":        {"172", "0: 1, 1: 7 alone, 2: 2"},
		"the others go back":   {"1923", "0: 1, 2: back, 3: back, 1: 9"},
		"the last one is slow": {"129", "0: 12, 2: 9"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, stop, done := startWorker(t, sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, digit)
				s := l.next(t, false)
				if !s.hello.Items {
					t.Error("the worker does not say that it takes items together")
				}
				s.together("digit", strings.Split(c.in, "")...)
				if got := strings.Join(s.said(len(c.in)), ", "); got != c.want {
					t.Errorf("reports %s, want %s", got, c.want)
				}
				stop()
				go s.leave()
				<-done
			})
		})
	}
}

// gated is a task that waits for each item.
func gated() (*sdk.Task[int, int], chan struct{}) {
	gate := make(chan struct{})
	return sdk.NewTask("gated", func(ctx context.Context, in int) (int, error) {
		select {
		case <-gate:
			return in, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}), gate
}

func TestItems_RefusedTogetherAreReportedApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop, done := startWorker(t, sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, tInc)
		s := l.next(t, false)
		s.together("inc", "1", "2", "3")
		s.ack("CONFLICT", s.reports(1)...)
		if got := s.said(3); !slices.Equal(got, []string{"0: 2 alone", "1: 3 alone", "2: 4 alone"}) {
			t.Errorf("reports %v", got)
		}
		stop()
		go s.leave()
		<-done
	})
}

func TestItems_Revoked(t *testing.T) {
	for cause, want := range map[string]string{"JOB_CANCELED": "0: 1, 1: back, 2: back, 3: back", "LEASE_LOST": "0: 1, 3: back"} {
		t.Run(cause, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				task, gate := gated()
				l, stop, done := startWorker(t, sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, task)
				s := l.next(t, false)
				s.together("gated", "1", "2", "3", "4")
				gate <- struct{}{}
				synctest.Wait()
				s.send(&apiv1.WorkResponse{Revokes: []*apiv1.Revoke{
					{Fence: &apiv1.Fence{Index: 1, Pos: 2}, Cause: cause}, {Fence: &apiv1.Fence{Index: 1, Pos: 1}, Cause: cause}}})
				if got := strings.Join(s.said(strings.Count(want, ":")), ", "); got != want {
					t.Errorf("reports %s, want %s", got, want)
				}
				stop()
				go s.leave()
				<-done
			})
		})
	}
}

func TestItems_WhatHasNotBegunGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		task, gate := gated()
		l, stop, done := startWorker(t, sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, task)
		s := l.next(t, false)
		s.together("gated", "1", "2", "3")
		gate <- struct{}{}
		synctest.Wait()
		stop()
		if got := s.said(2); !slices.Equal(got, []string{"2: back", "0: 1"}) && !slices.Equal(got, []string{"0: 1", "2: back"}) {
			t.Errorf("reports %v", got)
		}
		close(gate)
		if got := s.said(1); !slices.Equal(got, []string{"1: 2"}) {
			t.Errorf("reports %v", got)
		}
		go s.leave()
		<-done
	})
}

// The hello on a new stream lists every lease that is still held.
func TestItems_ANewStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		task, gate := gated()
		l, stop, done := startWorker(t, sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, task)
		s := l.next(t, false)
		s.together("gated", "1", "2", "3")
		gate <- struct{}{}
		synctest.Wait()
		s.kill()
		s = l.next(t, true)
		var held []uint32
		for _, f := range s.hello.Held {
			held = append(held, f.Pos)
		}
		if !slices.Equal(held, []uint32{0, 1, 2}) {
			t.Errorf("holds %v", held)
		}
		close(gate)
		if got := strings.Join(s.said(3), ", "); got != "0: 123" && got != "0: 1, 1: 23" {
			t.Errorf("reports %s", got)
		}
		stop()
		go s.leave()
		<-done
	})
}
