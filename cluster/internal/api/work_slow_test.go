package api

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestWork_AStreamThatEndsInASlowUploadIsLogged(t *testing.T) {
	w := newServerWorld(t)
	var logs strings.Builder
	s := &server{logger: slog.New(slog.NewTextHandler(&logs, nil))}
	m := s.newSlowMessage(w.leader.eng.Load(), testHello(1), &apiv1.Welcome{Id: 7, HeartbeatMs: 5000})
	m.notePart()
	m.end(nil)
	m.end(io.EOF)
	if logs.Len() > 0 {
		t.Errorf("a stream that ends between two messages logs %s", &logs)
	}
	m.notePart()
	m.end(io.ErrUnexpectedEOF)
	if got := logs.String(); !strings.Contains(got, "slow upload") || !strings.Contains(got, "session=7 worker=w") {
		t.Errorf("the log is %q", got)
	}
}

func TestWork_OnlyAStreamInASlowUploadKeepsAHelloOut(t *testing.T) {
	eng := newServerWorld(t).leader.eng.Load()
	synctest.Test(t, func(t *testing.T) {
		s := new(server)
		m := s.newSlowMessage(eng, testHello(1), &apiv1.Welcome{Id: 7, HeartbeatMs: 5000})
		want := func(when string, rejected bool) {
			t.Helper()
			if err := s.slowUploads.checkHello(7); (err != nil) != rejected {
				t.Errorf("%s, a hello gets %v", when, err)
			}
		}
		want("at first", false)
		m.notePart()
		m.end(nil)
		want("between two messages", true)
		if err := s.slowUploads.checkHello(8); err != nil {
			t.Errorf("another session gets %v", err)
		}
		time.Sleep(6 * time.Second)
		want("after a pause", false)
		m.notePart()
		m.end(nil)
		m.close()
		want("after the stream's end", false)
	})
}
