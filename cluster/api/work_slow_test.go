package api

import (
	"io"
	"log/slog"
	"strings"
	"testing"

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
