package jobcmd

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// sagaNode has the failed job "saga". Each of its compensation jobs succeeds when somebody waits
// for it.
type sagaNode struct {
	apiv1connect.UnimplementedFanfoldHandler
	onWait func() // if set, it is called instead, and the compensation keeps running

	mu      sync.Mutex
	pending []string
}

func (n *sagaNode) GetJob(_ context.Context, q *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	job := &apiv1.JobStatus{Id: q.GetId(), State: "FAILURE", Undo: &apiv1.UndoStatus{State: "UNDONE"}}
	switch {
	case q.GetId() != "saga" && n.onWait != nil:
		n.onWait()
		job.State = "RUNNING"
	case q.GetId() != "saga":
		n.pending = n.pending[1:]
		job.State = "SUCCESS"
	case len(n.pending) > 0:
		job.Undo = &apiv1.UndoStatus{State: "UNDOING", Id: n.pending[0]}
	}
	return &apiv1.GetJobResponse{Job: job}, nil
}

// awaitSaga returns what the wait for the node's job prints, after checking that it reports a failure.
func awaitSaga(ctx context.Context, t *testing.T, node *sagaNode) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewFanfoldHandler(node))
	server := httptest.NewUnstartedServer(mux)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	var notes strings.Builder
	client := apiclient.New([]string{server.Listener.Addr().String()})
	err := awaitJob(ctx, cli.New("", nil, io.Discard, &notes), client, "", "saga")
	if code, _ := exit.Of(err); code != exit.JobFailed {
		t.Errorf("got the exit code %d (%v), want %d", code, err, exit.JobFailed)
	}
	return notes.String()
}

func TestAwaitJob_WaitsForEachCompensation(t *testing.T) {
	node := &sagaNode{pending: []string{"losers", "rest"}}
	awaitSaga(t.Context(), t, node)
	if len(node.pending) > 0 {
		t.Errorf("it returned before the compensations %q had finished", node.pending)
	}
}

func TestAwaitJob_ReportsTheFailureIfTheCompensationOutlastsTheWait(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	notes := awaitSaga(ctx, t, &sagaNode{pending: []string{"refund"}, onWait: stop})
	if want := "the compensation may still be running"; !strings.Contains(notes, want) {
		t.Errorf("got the notes %q, want %q", notes, want)
	}
}
