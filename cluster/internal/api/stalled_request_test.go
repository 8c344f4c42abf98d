package api

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/webhook"
)

// announceBody sends only the header of a request to the leader, and returns the first status. That
// is 100 once the handler reads the body. The connection stays open until the test ends.
func (w *serverWorld) announceBody(path, token string, length int, contentType ...string) int {
	w.t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(w.leader.url, "http://"))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nContent-Type: %s\r\n"+
		"Expect: 100-continue\r\nContent-Length: %d\r\n\r\n", path, token, append(contentType, "application/json")[0], length)
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		w.t.Fatal(err)
	}
	return res.StatusCode
}

func TestStalled_TheRoleIsCheckedBeforeTheBodyIsRead(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("reader", fsm.RoleRead, []string{"default"}, nil)
	w.tokens("worker", fsm.RoleWork, nil, nil)
	for path, token := range map[string]string{
		"/v1/worker/poll": "reader", "/v1/worker/heartbeat": "reader", "/v1/worker/report": "reader", "/v1/jobs": "worker",
		servicePath + "SubmitJobs": "reader",
	} {
		if status := w.announceBody(path, token, 2<<20); status != http.StatusForbidden {
			t.Errorf("%s with the token %s: %d", path, token, status)
		}
	}
	if status := w.announceBody("/v1/jobs", "reader", 2<<20); status != http.StatusForbidden {
		t.Errorf("a submission by a reader: %d", status)
	}
}

func TestStalled_UploadsLeaveRoomForOthers(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("slow", fsm.RoleSubmit, nil, nil)
	for range 8 {
		if status := w.announceBody("/v1/jobs", "slow", 1100<<10); status != http.StatusContinue {
			t.Fatalf("status %d", status)
		}
	}
	body := `{"task":"a","input":"` + strings.Repeat("x", 1100<<10) + `"}`
	if status, response := w.plain("POST", "/v1/jobs", body, "Authorization", "Bearer root"); status != http.StatusOK {
		t.Errorf("%d %s", status, response)
	}
}

func TestStalled_WebhooksLeaveRoomForOthers(t *testing.T) {
	w := newServerWorld(t)
	w.setSource("s", webhook.Standard, hookSecret)
	for range 70 {
		if status := w.announceBody("/hooks/default/s", "", 1000); status != http.StatusContinue {
			t.Fatalf("status %d", status)
		}
	}
	if status, answer, _ := w.post(w.leader.url, "/hooks/default/s", "m1", "{}"); status != http.StatusAccepted {
		t.Errorf("%d %v", status, answer)
	}
}

func TestStalled_ApprovalsLeaveRoomForOthers(t *testing.T) {
	w := newServerWorld(t)
	_, link := w.asking("Proceed?")
	for range 70 {
		if status := w.announceBody(link, "", 100, "application/x-www-form-urlencoded"); status != http.StatusContinue {
			t.Fatalf("status %d", status)
		}
	}
	if status, page := w.page(http.MethodGet, w.leader.url+link, ""); status != http.StatusOK {
		t.Errorf("%d %s", status, page)
	}
}

// Each caller may take three quarters of the slots, and nobody waits beyond its context.
func TestSlots_AreSharedOut(t *testing.T) {
	slots := reqlimit.NewSlots(8)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	release, _ := slots.Acquire(ended, "a", 6)
	for _, c := range []struct {
		caller string
		n      int64
		want   bool
	}{{"a", 1, false}, {"b", 3, false}, {"b", 2, true}, {"c", 1, false}} {
		if _, ok := slots.Acquire(ended, c.caller, c.n); ok != c.want {
			t.Errorf("%+v", c)
		}
	}
	go func() { release(); release() }()
	if _, ok := slots.Acquire(t.Context(), "c", 6); !ok {
		t.Error("released slots were not passed on")
	}
	if _, ok := slots.TryAcquire("d", 1); ok {
		t.Error("a second release freed slots")
	}
}
