package sdk_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// isOpen reports whether the worker has left its side of the stream open. It discards its messages.
func (s *leaderStream) isOpen() bool {
	synctest.Wait()
	for {
		select {
		case _, ok := <-s.in:
			if !ok {
				return false
			}
		default:
			return true
		}
	}
}

func TestWorker_ClosesNoStreamBeforeALaterOneIsWelcomed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		count := sdk.NewTask("count", func(context.Context, int) (int32, error) { return runs.Add(1), nil })
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, count)
		first := l.next(t, false) // answers no heartbeat
		second := <-l.streams     // gets no welcome
		third := <-l.streams
		if !first.isOpen() || !second.isOpen() {
			t.Fatal("the worker has closed a stream that the leader may have attached")
		}
		if first.hello.Sequence != 1 || second.hello.Sequence != 2 || third.hello.Sequence != 3 {
			t.Errorf("hellos %d, %d, %d", first.hello.Sequence, second.hello.Sequence, third.hello.Sequence)
		}
		// The third hello does not list this assignment, so the leader sends it on both streams.
		first.send(&apiv1.WorkResponse{Heartbeat: true})
		first.assign("count", "1", 0, 1)
		if synctest.Wait(); runs.Load() != 0 {
			t.Error("the task has started while a hello was waiting")
		}
		third.send(&apiv1.WorkResponse{Welcome: &apiv1.Welcome{Session: 7, TtlMs: 15000, Resumed: true}})
		third.assign("count", "1", 0, 1)
		reports := third.reports(1)
		third.ack("", reports...)
		if first.isOpen() || second.isOpen() || describe(reports[0]) != "1: 1" || runs.Load() != 1 {
			t.Errorf("after the welcome: %d runs, report %v, or an old stream is open", runs.Load(), reports[0])
		}
		first.end <- nil
		second.end <- nil
		stop()
		third.leave()
		<-done
	})
}

// What a stream delivers after a stall may be seconds old, and the task may run elsewhere by now.
func TestWorker_StartsNoTaskFromAStalledStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		count := sdk.NewTask("count", func(context.Context, int) (int32, error) { return runs.Add(1), nil })
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, count)
		s := l.next(t, false) // answers no heartbeat
		second := <-l.streams
		s.send(&apiv1.WorkResponse{Heartbeat: true})
		s.assign("count", "1", 0, 1)
		synctest.Wait()
		second.end <- connect.NewError(connect.CodeUnavailable, errors.New("no leader"))
		late := s.reports(1)
		if late[0].GetOutcome() == nil || runs.Load() != 0 {
			t.Errorf("%d runs, report %v", runs.Load(), late[0])
		}
		s.ack("", late...)
		for synctest.Wait(); len(s.in) > 0; synctest.Wait() {
			s.answer(<-s.in)
		}
		s.assign("count", "1", 0, 2)
		fresh := s.reports(1)
		s.ack("", fresh...)
		if runs.Load() != 1 {
			t.Errorf("after a heartbeat: %d runs, report %v", runs.Load(), fresh[0])
		}
		stop()
		s.leave()
		<-done
	})
}

// A worker that is too busy to read the response to its heartbeat must still be heard.
func TestWorker_KeepsSendingWithoutResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, stuck(nil))
		s := l.next(t, false)
		began := time.Now()
		for range 3 {
			<-s.in
		}
		if d := time.Since(began); d != 15*time.Second {
			t.Errorf("three messages took %v", d)
		}
		s.end <- nil
		time.Sleep(time.Second)
		s = l.next(t, true)
		stop()
		s.leave()
		<-done
	})
}

// The cluster deletes an upload that no report has claimed for an hour.
func TestWorker_UploadsAnExpiredResultAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := sdk.NewTask("large", func(context.Context, int) (string, error) { return strings.Repeat("x", 300<<10), nil })
		l, stop, done := startWorker(t, sdk.WorkerConfig{}, large)
		s := l.next(t, false)
		s.assign("large", "1", 0, 1)
		expired := s.reports(1)[0]
		s.ack("NOT_FOUND", expired, expired)
		again := s.reports(1)[0]
		was, is := expired.GetResult().GetBlob(), again.GetResult().GetBlob()
		if is == nil || string(is.Id) == string(was.Id) || is.Size != was.Size {
			t.Errorf("%v after %v", again, expired)
		}
		s.ack("", again)
		stop()
		s.leave()
		<-done
	})
}
