package metrics_test

import (
	"io"
	"net/http/httptest"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/cluster/internal/metrics"
	"github.com/fanfold/fanfold/cluster/internal/restorewindow"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// node is one whose state has a job that waits.
type node struct{ m *fsm.Machine }

func (n node) Machine() *fsm.Machine { return n.m }

func (n node) Status() api.Status {
	return api.Status{
		GivingWay: []string{"loud"}, CertificateExpires: time.Unix(99, 0), Restorable: restorewindow.Report{UntilMS: 9000},
		Disk:   api.DiskStatus{StateBytes: 900, KeptBytes: 300, Rejecting: "low on disk space", Rejected: 4, PausedMS: 5},
		NodeID: "n1", LeaderID: "n1", ClusterID: "c", Version: "v1", AppliedIndex: 2, CommitIndex: 2, LastLogIndex: 2, ElapsedMS: 13_000,
		Nodes: []api.NodeStatus{{ID: "n1", Reachable: true, Behind: 7}, {ID: "n2"}},
	}
}

func (node) Unready() string { return "its disk is full" }

func (node) DiskFree() (uint64, bool) { return 5, true }

func newNode(t *testing.T) node {
	t.Helper()
	m, err := fsm.Open(vfs.NewMem(), "state", fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	b := dag.NewBuilder("w")
	b.Output(b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: "mail"}}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	id := fsm.JobID{1}
	data, err := fsm.EncodeEntry(3000, []*fsmpb.Command{{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{
		Budget: &fsmpb.Budget{Jobs: 2},
	}}}, {Kind: &fsmpb.Command_SetQueue{SetQueue: &fsmpb.SetQueue{
		Namespace: "default", Queue: "mail", Budget: &fsmpb.Budget{Jobs: 4, Bytes: 1000},
	}}}, {Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{
		Job: id[:], Namespace: "default", Graph: dag.Encode(g), Input: &fsmpb.Value{Inline: []byte(`1`)},
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply([]fsm.LogEntry{{Index: 1, Term: 1, Data: data}}); err != nil {
		t.Fatal(err)
	}
	return node{m}
}

// scrapeHeld returns the metrics of a node with a held job, and a token that expires.
func scrapeHeld(t *testing.T) string {
	h := fsmtest.NewHarness(t)
	g := fsmtest.Build(t, "w", func(b *dag.Builder) { b.Output(b.Task("f", dag.Step{Task: "f", Input: dag.Input()})) })
	grants := h.Apply(fsm.FinishUpgrade(fsm.VersionHolds), fsmtest.OpenWorker("w", 1, "f"), fsmtest.Submit("j", g, "1")).Grants
	hold := fsmtest.Failure(grants[0], "panic: a secret", false)
	hold.GetFailTask().HeldAt = 1
	h.Apply(hold)
	for i, role := range []fsm.Role{fsm.RoleAdmin, fsm.RoleWork} {
		c := &fsmpb.SetToken{Name: role.String(), Sha256: slices.Repeat([]byte{byte(role)}, 32), Role: uint32(role), ExpiresMs: int64(i) * 4e12}
		h.Accepted(h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_SetToken{SetToken: c}}))
	}
	w := httptest.NewRecorder()
	metrics.New(node{h.M}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestMetrics_NameAHeldFunctionWithoutItsData(t *testing.T) {
	if text := scrapeHeld(t); !regexp.MustCompile(`held_info\{entry="1",namespace="\w+",reason="panic",task="f"} 1`).MatchString(text) {
		t.Error(text)
	}
}

func TestMetrics_TellWhenCredentialsExpire(t *testing.T) {
	if text := scrapeHeld(t); !strings.Contains(text, `expiry_timestamp_seconds{role="work"} 4e+09`) || !strings.Contains(text, "expiry_timestamp_seconds 99") {
		t.Error(text)
	}
}

func scrape(t *testing.T) string {
	t.Helper()
	w := httptest.NewRecorder()
	latencies := metrics.NewLatencies()
	latencies.ObserveRequest("SubmitJobs", time.Millisecond)
	metrics.New(newNode(t), latencies).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	body, err := io.ReadAll(w.Result().Body)
	if err != nil || w.Code != 200 {
		t.Fatalf("%d, %v: %s", w.Code, err, body)
	}
	return string(body)
}

func TestMetrics_SayWhatTheNodeAndItsQueuesAre(t *testing.T) {
	text := scrape(t)
	for _, line := range []string{
		`fanfold_node_info{cluster="c",node="n1",version="v1"} 1`,
		`fanfold_node_leads 1`,
		`fanfold_node_behind_entries 7`,
		`fanfold_node_ready 0`,
		`fanfold_node_disk_free_bytes 5`,
		`fanfold_node_disk_rejecting 1`,
		`fanfold_node_disk_paused 1`,
		`fanfold_node_disk_rejected_requests_total 4`,
		`fanfold_node_state_bytes 900`,
		`fanfold_node_kept_bytes 300`,
		`fanfold_members{reachable="no"} 1`,
		`fanfold_jobs_submitted_total 1`,
		`fanfold_queue_waiting_tasks{namespace="default",queue="mail"} 1`,
		`fanfold_queue_oldest_wait_seconds{namespace="default",queue="mail"} 10`,
		`fanfold_queue_budget_used_ratio{namespace="default",queue="mail"} 0.25`,
		`fanfold_budget_used_ratio 0.5`,
		`fanfold_queue_slots{namespace="default",queue="mail"} 0`,
	} {
		if !strings.Contains(text, "\n"+line+"\n") {
			t.Errorf("no %s", line)
		}
	}
	if t.Failed() {
		t.Log(text)
	}
}

// The page has each name that is served, with its explanation.
func TestMetrics_ThePageIsTrue(t *testing.T) {
	page, err := os.ReadFile("../../../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	text := scrape(t) + scrapeHeld(t) + scrapeProblems(t, 1)
	var served, told []string
	for _, m := range regexp.MustCompile(`(?m)^# HELP (fanfold_\w+) (.*)$`).FindAllStringSubmatch(text, -1) {
		served = append(served, m[1]+": "+m[2])
	}
	for _, m := range regexp.MustCompile("(?m)^\\| `(fanfold_\\w+)` \\|[^|]*\\| (.*) \\|$").FindAllStringSubmatch(string(page), -1) {
		if !strings.HasPrefix(m[1], "fanfold_worker_") { // sdk has these
			told = append(told, m[1]+": "+m[2])
		}
	}
	slices.Sort(told)
	if diff := cmp.Diff(slices.Compact(slices.Sorted(slices.Values(served))), told); diff != "" {
		t.Errorf("docs/metrics.md (-served +page):\n%s", diff)
	}
}

// What the state machine counts is served.
func TestMetrics_NoCounterIsForgotten(t *testing.T) {
	if n := strings.Count(scrape(t), " counter\nfanfold_"); n < reflect.TypeFor[fsm.Counters]().NumField() {
		t.Errorf("%d totals are served, and the state machine has %d", n, reflect.TypeFor[fsm.Counters]().NumField())
	}
}

// restarted is a follower that has not caught up.
type restarted struct {
	node
	status *api.Status
}

func (n restarted) Status() api.Status { return *n.status }

// Prometheus takes a lower total for a counter reset, and counts all of it again.
func TestMetrics_ANodeThatCatchesUpTellsNoTotals(t *testing.T) {
	s := api.Status{NodeID: "n2", AppliedIndex: 3}
	h := metrics.New(restarted{newNode(t), &s})
	tells := func() bool {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		text := w.Body.String()
		if !strings.Contains(text, "\nfanfold_node_applied_index ") {
			t.Fatalf("nothing of the node: %s", text)
		}
		total, queue := strings.Contains(text, "\nfanfold_jobs_submitted_total "), strings.Contains(text, "\nfanfold_queue_waiting_tasks{")
		if total != queue {
			t.Errorf("totals %v, queues %v", total, queue)
		}
		return total
	}
	if tells() {
		t.Error("it knows no leader, and tells totals")
	}
	s.LeaderID, s.Nodes = "n1", []api.NodeStatus{{ID: "n1", Leader: true}, {ID: "n2"}}
	if tells() {
		t.Error("its leader has not said how far it is, and it tells totals")
	}
	s.Nodes[0].AppliedIndex = 9
	if tells() {
		t.Error("its state is that of entry 3, the leader's that of 9, and it tells totals")
	}
	s.AppliedIndex, s.Nodes[0].AppliedIndex = 9, 12
	if !tells() {
		t.Error("it has caught up, and tells no totals")
	}
	s.LeaderID, s.Nodes = "", nil
	if !tells() {
		t.Error("it has lost its leader, and tells no totals any more")
	}
}
