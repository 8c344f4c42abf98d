package api

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/engine"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func wantUnfinishedUpgrade(t *testing.T, what string, err error) {
	t.Helper()
	info := infoOf(err)
	if connect.CodeOf(err) != connect.CodeUnavailable || info.GetCode() != "NO_LEADER" {
		t.Errorf("%s: got %v, want NO_LEADER", what, err)
	}
	if info.GetSubcode() != subcode.UpgradeUnfinished || info.GetRetryAfterMs() == 0 {
		t.Errorf("%s: got %v, want the subcode and a retry hint", what, info)
	}
	if !strings.Contains(info.GetMessage(), "`fanfold cluster upgrade finish`") {
		t.Errorf("%s: %q does not say what to do", what, info.GetMessage())
	}
}

// postTo sends a body to a path, and returns the status and the body of the response.
func postTo(t *testing.T, url, body string) (int, string) {
	t.Helper()
	res, err := http.Post(url, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(text)
}

// An empty request is invalid for most calls, so this also shows that the version is checked first.
func TestOldData_OnlyReadsAndWhatEndsThatStateAreServed(t *testing.T) {
	w := newServerWorldAt(t, engine.MinVersion-1, Config{})
	served := func(name string) bool {
		for _, prefix := range []string{"List", "Get", "Count", "Find", "Preview", "Describe", "Explain"} {
			if strings.HasPrefix(name, prefix) {
				return true
			}
		}
		others := " AwaitReply PollJobs ReadStream KnownJobs ClusterStatus NodeHash HashState " +
			"AddNode RemoveNode TransferLeadership CreateToken DeleteToken ResumeCluster "
		return strings.Contains(others, " "+name+" ")
	}
	service, err := protoregistry.GlobalFiles.FindDescriptorByName(apiv1connect.FanfoldName)
	if err != nil {
		t.Fatal(err)
	}
	methods := service.(protoreflect.ServiceDescriptor).Methods()
	for i := range methods.Len() {
		method := methods.Get(i)
		name := string(method.Name())
		if method.IsStreamingClient() || method.IsStreamingServer() || name == "FinishUpgrade" {
			continue
		}
		for _, node := range []*testHost{w.leader, w.follower} {
			status, body := postTo(t, node.url+servicePath+name, "{}")
			rejected := status == http.StatusServiceUnavailable && strings.Contains(body, "upgrade finish")
			if rejected == served(name) {
				t.Errorf("%s on %s: %d %s", name, node.id, status, body)
			}
		}
	}
}

func TestOldData_StreamsAndWebhooksAreRejectedForNow(t *testing.T) {
	w := newServerWorldAt(t, 1, Config{})
	for node, client := range map[string]apiv1connect.FanfoldClient{"leader": w.client, "follower": w.other} {
		work, err := client.Work(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		_ = work.Send(&apiv1.WorkRequest{Hello: &apiv1.Hello{}}) // Receive has the error
		_, err = work.Receive()
		wantUnfinishedUpgrade(t, "a worker at the "+node, err)

		submits, err := client.SubmitStream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		job := &apiv1.Job{Graph: testGraph(t, "a"), Signal: &apiv1.JobSignal{Name: "s"}}
		_ = submits.Send(&apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
		_, err = submits.Receive()
		wantUnfinishedUpgrade(t, "a submission at the "+node, err)
	}
	w.endNodes() // or the node would hold the webhook for a while
	if status, body := postTo(t, w.leader.url+"/hooks/default/shop", "{}"); status != http.StatusServiceUnavailable {
		t.Errorf("a webhook: got %d %s, want 503", status, body)
	}
}

func TestOldData_IsServedAfterTheUpgrade(t *testing.T) {
	w := newServerWorldAt(t, 1, Config{})
	if _, err := w.other.FinishUpgrade(t.Context(), new(apiv1.FinishUpgradeRequest)); err != nil {
		t.Fatal(err)
	}
	w.submit(w.other, "1")
}
