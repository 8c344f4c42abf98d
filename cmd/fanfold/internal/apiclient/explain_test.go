package apiclient

import (
	"net"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestRefused_AdvisesBySubcode(t *testing.T) {
	for _, c := range []struct{ code, subcode, message, want string }{
		{code: "NOT_FOUND", subcode: subcode.UnknownBatch, message: "reworded", want: "fanfold batch list"},
		{code: "NOT_FOUND", subcode: subcode.UnknownJob, message: "try `fanfold job list`", want: "fanfold job list"},
		{code: "OVERLOADED", subcode: subcode.DiskFull, message: "reworded", want: "fanfold doctor"},
		{code: "INVALID", subcode: subcode.PageSize, message: "lower page_size", want: "lower --limit"},
	} {
		err := Refused(&apiv1.ErrorInfo{Code: c.code, Subcode: c.subcode, Message: c.message})
		if _, hint := exit.Of(err); strings.Count(err.Error()+hint, c.want) != 1 {
			t.Errorf("%+v: got %q with the hint %q", c, err, hint)
		}
	}
}

func TestCall_TellsTheRaftPortFromAClosedOne(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for conn, err := port.Accept(); err == nil; conn, err = port.Accept() {
			_, _ = conn.Read(make([]byte, 1)) // Raft hangs up at an unknown type of message
			conn.Close()
		}
	}()
	for _, want := range []string{"not its Raft port", "start a node"} {
		_, err := getJob(New([]string{port.Addr().String()}))
		if code, hint := exit.Of(err); code != exit.Unavailable || !strings.Contains(hint, want) {
			t.Errorf("got %q with the hint %q, want %q", err, hint, want)
		}
		port.Close()
	}
}
