package dashboard

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// functionNode has one job: a durable function that waits for a signal after 250 steps. Its journal's
// pages end after maxPage entries, as they do if the values are large.
type functionNode struct {
	*node
	maxPage uint64
}

const journalLength = 251

func (functionNode) GetJob(context.Context, *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	return answer(&apiv1.GetJobResponse{Job: &apiv1.JobStatus{
		Id: id, Workflow: "agent", State: "RUNNING", CreatedMs: 1,
		Unique: &apiv1.UniqueStatus{Unique: &apiv1.Unique{Key: evil}, WaitsFor: "holder", Ahead: 2},
		Steps:  []*apiv1.StepStatus{{Name: "agent", Kind: "task", Function: true, State: "WAITING", Wait: 1}},
	}})
}

func (n functionNode) ListJournal(_ context.Context, r *apiv1.ListJournalRequest) (*apiv1.ListJournalResponse, error) {
	res := &apiv1.ListJournalResponse{Count: journalLength, Awaited: []uint64{journalLength}, WaitingFor: "waiting for signal " + evil}
	after, size := r.GetAfter(), min(n.maxPage, uint64(r.GetPageSize()))
	if r.GetTail() {
		after = journalLength - size
	}
	for number := after + 1; number <= min(journalLength, after+size); number++ {
		e := &apiv1.JournalEntry{Number: number, Kind: "signal", Name: evil, State: "WAITING", StartedMs: int64(number)}
		if number < journalLength {
			e.Kind, e.State, e.FinishedMs, e.Size, e.Error = "step", "FAILURE", e.GetStartedMs(), 1, &apiv1.TaskError{Message: evil}
		}
		res.Entries = append(res.Entries, e)
	}
	return answer(res)
}

func TestJob_ShowsAFunctionsJournalAndItsWaits(t *testing.T) {
	for _, maxPage := range []uint64{7, 1000} {
		s := httptest.NewServer(New(functionNode{&node{leader: "n1"}, maxPage}))
		t.Cleanup(s.Close)
		for query, want := range map[string]string{
			"":                      "Send signal…",
			"&step=agent":           "Earlier steps",
			"&step=agent&shard=42":  "Journal entry 42<",
			"&step=agent&shard=251": "Journal entry 251<",
			"&step=agent&shard=43":  "from=agent%3A43",
			"&view=steps":           "waiting for signal &lt;script&gt;",
			"&view=timeline":        "holder</a>, which holds the key, and up to 2 more",
			"&view=events":          "wait started",
		} {
			status, body := get(t, s.URL+Path+"job?id="+id+query)
			if status != http.StatusOK || !strings.Contains(body, want) || strings.Contains(body, "<script>") {
				t.Errorf("pages of %d, %s: %d, want %q in\n%.2000s", maxPage, query, status, want, body)
			}
		}
	}
}
