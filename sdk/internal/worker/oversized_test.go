package worker

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// limitedProxy rejects the messages above its limit, and acknowledges the rest.
type limitedProxy struct {
	apiv1connect.FanfoldClient
	limit    int
	passed   []uint64 // the indexes of the fences
	lines    []string
	dropped  uint32
	rejected []*apiv1.WorkRequest
}

func (p *limitedProxy) SendWork(_ context.Context, request *apiv1.SendWorkRequest) (*apiv1.WorkResponse, error) {
	m := request.Work
	if m.SizeVT() > p.limit {
		p.rejected = append(p.rejected, &apiv1.WorkRequest{Reports: m.Reports, JournalWrites: m.JournalWrites})
		return nil, wire.ErrBodyTooLarge
	}
	res := &apiv1.WorkResponse{}
	for _, r := range m.Reports {
		p.passed = append(p.passed, r.Fence.Index)
		res.Acks = append(res.Acks, &apiv1.Ack{Fence: r.Fence, Accepted: true})
	}
	for _, w := range m.JournalWrites {
		p.passed = append(p.passed, w.Fence.Index)
		res.Acks = append(res.Acks, &apiv1.Ack{Fence: w.Fence, JournalWrite: w.Sequence, Accepted: true})
	}
	for _, l := range m.Logs {
		p.dropped += l.Dropped
		for _, line := range l.Lines {
			p.lines = append(p.lines, line.Text)
		}
	}
	return res, nil
}

func pollThrough(t *testing.T, proxy apiv1connect.FanfoldClient) *polledWork {
	t.Helper()
	s := newSession(t.Context(), NewQuietWorker(t))
	return newPolledWork(t.Context(), s, "http://proxy.invalid:1", proxy)
}

// beat sends a heartbeat, and whatever follows from it.
func beat(t *testing.T, link *polledWork) {
	t.Helper()
	for m := link.session.sender.take(true); m != nil; m = link.session.sender.take(false) {
		if err := link.Send(m); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPolledWork_SetsAsideWhatAProxyRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &limitedProxy{limit: 300}
		link := pollThrough(t, proxy)
		s := link.session
		report := func(index uint64, r *apiv1.Report) {
			r.Fence, r.Task = &apiv1.Fence{Index: index}, &apiv1.Task{}
			s.reports.post(fenceOf(r.Fence), r)
		}
		write := func(index uint64, size int) *journalWrite {
			msg := &apiv1.JournalWrite{Fence: &apiv1.Fence{Index: index}, Sequence: 1}
			msg.NextInput = &apiv1.Value{Inline: make([]byte, size)}
			a := &Attempt{session: s, fence: fenceOf(msg.Fence)}
			w := &journalWrite{attempt: a, msg: msg, answered: make(chan struct{})}
			s.journal.add(w)
			return w
		}
		report(1, &apiv1.Report{Outcome: &apiv1.Report_Result{Result: &apiv1.Value{Inline: make([]byte, 900)}}})
		report(2, &apiv1.Report{Items: [][]byte{make([]byte, 180), make([]byte, 180)}})
		write(3, 600)
		canceled := write(4, 750)
		canceled.msg.Records = []*apiv1.JournalRecord{{Kind: "step", Name: "charge"}, {Kind: "call", Name: "ship"}}
		beat(t, link)
		if !slices.Equal(proxy.passed, []uint64{2, 2}) {
			t.Errorf("%v have passed, want the two items", proxy.passed)
		}

		proxy.passed, proxy.rejected = nil, nil
		beat(t, link)
		for _, m := range proxy.rejected {
			if len(m.Reports) > 0 || len(m.JournalWrites) != 1 || m.JournalWrites[0].Fence.Index != 3 {
				t.Errorf("a heartbeat has tried %.100v, want only the smallest", m)
			}
		}

		var logged strings.Builder
		s.log = slog.New(slog.NewTextHandler(&logged, nil))
		s.oversized.warnOfWrites()
		if !strings.Contains(logged.String(), "step=charge") {
			t.Errorf("the end of a drain has logged %q, want a warning of the step", &logged)
		}
		logged.Reset()
		s.receive(&apiv1.WorkResponse{Revokes: []*apiv1.Revoke{{Fence: canceled.msg.Fence, Cause: "JOB_CANCELED"}}})
		if canceled.ack.GetCode() != "STALE" {
			t.Errorf("the write of a canceled job has the answer %v", canceled.ack)
		}
		if text := logged.String(); !strings.Contains(text, "step=charge") || strings.Contains(text, "ship") {
			t.Errorf("the worker has logged %q, want a warning of the step alone", text)
		}
		proxy.limit = 1 << 20
		beat(t, link)
		if !slices.Equal(proxy.passed, []uint64{3, 1}) {
			t.Errorf("after the limit was raised, %v have passed, want 3 and 1", proxy.passed)
		}
	})
}

func TestPolledWork_DropsOnlyTheLinesThatAProxyRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &limitedProxy{limit: 1000}
		lines := []*apiv1.LogLine{{Text: "a"}, {Text: strings.Repeat("x", 2000)}, {Text: "b"}}
		log := &apiv1.TaskLog{Lines: lines, Dropped: 2}
		if err := pollThrough(t, proxy).Send(&apiv1.WorkRequest{Logs: []*apiv1.TaskLog{log}}); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(proxy.lines, []string{"a", "b"}) || proxy.dropped != 3 {
			t.Errorf("the log has %q and %d dropped lines, want a, b and 3", proxy.lines, proxy.dropped)
		}
	})
}
