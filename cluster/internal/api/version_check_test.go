package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
)

// standIn is a leader that reports a cluster version, and notes whether any other call reaches it.
type standIn struct {
	version atomic.Uint32 // 0: the connection breaks
	reached atomic.Bool
}

func (l *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/proto")
	if r.URL.Path != apiv1connect.FanfoldClusterStatusProcedure {
		l.reached.Store(true)
		return
	}
	if l.version.Load() == 0 {
		panic(http.ErrAbortHandler)
	}
	status, _ := proto.Marshal(&apiv1.ClusterStatusResponse{ClusterVersion: l.version.Load()})
	_, _ = w.Write(status)
}

func (w *serverWorld) followStandIn() *standIn {
	leader := new(standIn)
	server := httptest.NewUnstartedServer(leader)
	server.Config.Protocols = unencryptedHTTP2()
	server.Start()
	w.t.Cleanup(server.Close)
	address := server.Listener.Addr().String()
	w.follower.leader.Store(&address)
	return leader
}

// newFieldsWorld has nodes that take three existing fields for those of the next cluster version.
func newFieldsWorld(t *testing.T) *serverWorld {
	const next = fsm.Version + 1
	fields := versioncheck.NewTable(
		versioncheck.Row{
			Since: next, Before: versioncheck.Reject, Feature: "links to questions",
			Fields: []string{"CreateLinkRequest.question"},
		},
		versioncheck.Row{Since: next, Before: versioncheck.ServeLocally, Fields: []string{"ListJobsRequest.text"}},
		versioncheck.Row{Since: next, Before: versioncheck.Pass, Fields: []string{"ListJobsRequest.queue"}},
	)
	return newServerWorldAt(t, fsm.Version, Config{fields: fields})
}

var linkToQuestion = &apiv1.CreateLinkRequest{Question: &apiv1.QuestionRef{}}

func TestFields_AreRejectedBeforeTheirVersion(t *testing.T) {
	w := newFieldsWorld(t)
	leader := w.followStandIn()
	leader.version.Store(fsm.Version)
	for node, client := range map[string]apiv1connect.FanfoldClient{"leader": w.client, "follower": w.other} {
		_, err := client.CreateLink(t.Context(), linkToQuestion)
		wantCode(t, err, "CONFLICT")
		if want := "support for links to questions requires"; !strings.Contains(err.Error(), want) {
			t.Errorf("the %s says %q, want %q", node, err, want)
		}
	}
	if leader.reached.Load() {
		t.Error("the call was forwarded")
	}
}

func TestFields_AReadThatTheLeaderMightMisunderstandIsNotForwarded(t *testing.T) {
	w := newFieldsWorld(t)
	leader := w.followStandIn()
	for request, want := range map[*apiv1.ListJobsRequest]bool{{Text: "a"}: false, {Queue: "a"}: true} {
		if _, err := w.other.ListJobs(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		if got := leader.reached.Swap(false); got != want {
			t.Errorf("%v: forwarded is %t, want %t", request, got, want)
		}
	}
}

func TestFields_AFollowerThatIsBehindAsksTheLeader(t *testing.T) {
	w := newFieldsWorld(t)
	leader := w.followStandIn()
	_, err := w.other.CreateLink(t.Context(), linkToQuestion)
	wantCode(t, err, "NO_LEADER")
	if leader.reached.Load() {
		t.Error("the call was forwarded to a leader of unknown version")
	}
	leader.version.Store(fsm.Version + 1)
	if _, err := w.other.CreateLink(t.Context(), linkToQuestion); err != nil || !leader.reached.Load() {
		t.Errorf("the call was not forwarded after the upgrade: %v", err)
	}
}

// The SDK can import neither the engine nor the state machine.
func TestFields_AgreeWithTheVersionsOfTheNode(t *testing.T) {
	if versioncheck.MinVersion != engine.MinVersion {
		t.Errorf("clients require version %d, and the engine %d", versioncheck.MinVersion, engine.MinVersion)
	}
	if newest := versioncheck.Fields.Newest(); newest > fsm.Version {
		t.Errorf("a row has version %d, which does not exist", newest)
	}
}
