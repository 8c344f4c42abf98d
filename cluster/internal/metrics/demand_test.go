package metrics_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/metrics"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// submit returns the commands that put n tasks into a queue.
func submit(t *testing.T, n int, queue, task, partition string) (all []*fsmpb.Command) {
	b := dag.NewBuilder("w")
	b.Output(b.Task("a", dag.Step{Task: task, Input: dag.Input(), Options: dag.Options{Queue: queue}}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	options, err := proto.Marshal(&fsmpb.JobOptions{Partition: partition})
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		id := ulid.Make()
		all = append(all, &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: &fsmpb.SubmitJob{
			Job: id[:], Namespace: "default", Graph: dag.Encode(g), Options: options, Input: &fsmpb.Value{Inline: []byte(`1`)},
		}}})
	}
	return all
}

func scrapeAfter(t *testing.T, entries ...[]*fsmpb.Command) string {
	t.Helper()
	m, err := fsm.Open(vfs.NewMem(), "state", fsm.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for i, commands := range append([][]*fsmpb.Command{fsm.FoundCluster([16]byte{1}, fsm.Version)}, entries...) {
		data, err := fsm.EncodeEntry(3000, commands)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Apply([]fsm.LogEntry{{Index: uint64(i + 1), Term: 1, Data: data}}); err != nil {
			t.Fatal(err)
		}
	}
	w := httptest.NewRecorder()
	metrics.New(node{m}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

// The reference is the dispatcher: a worker with ample slots starts what the metric promised.
func TestMetrics_WaitingTasksAreThoseThatCouldRun(t *testing.T) {
	const queue, task = fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, fsmpb.LimitScope_LIMIT_SCOPE_TASK
	const concurrency, rate, window = fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, fsmpb.LimitKind_LIMIT_KIND_RATE, fsmpb.LimitKind_LIMIT_KIND_WINDOW
	limit := func(l *fsmpb.Limit) []*fsmpb.Command {
		l.Namespace = "default"
		return []*fsmpb.Command{{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: l}}}}
	}
	worker := &fsmpb.OpenSession{Namespace: "default", Worker: "w", TtlMs: 10_000, Nonce: make([]byte, 16),
		Queues: []*fsmpb.QueueSlots{{Queue: "q", Slots: 1000}}, Kinds: []*fsmpb.TaskKind{{Name: "many"}, {Name: "few"}}}
	for _, test := range []struct {
		name        string
		set         []*fsmpb.Command
		start, left int // tasks that a worker starts, and the metric after that
	}{
		{"no limit", nil, 607, 0},
		{"paused", []*fsmpb.Command{{Kind: &fsmpb.Command_PauseQueue{PauseQueue: &fsmpb.PauseQueue{Namespace: "default", Queue: "q"}}}}, 0, 0},
		{"queue concurrency", limit(&fsmpb.Limit{Scope: queue, Name: "q", Kind: concurrency, N: 1}), 1, 0},
		{"task concurrency", limit(&fsmpb.Limit{Scope: task, Name: "many", Kind: concurrency, N: 2}), 9, 0},
		{"partition concurrency", limit(&fsmpb.Limit{Scope: queue, Name: "q", Kind: concurrency, N: 3, PerPartition: true}), 8, 0},
		{"rate", limit(&fsmpb.Limit{Scope: queue, Name: "q", Kind: rate, N: 10, PeriodMs: 60_000, Burst: 4}), 4, 1},
		{"window", limit(&fsmpb.Limit{Scope: queue, Name: "q", Kind: window, N: 10, PeriodMs: 60_000}), 10, 1},
	} {
		entries := [][]*fsmpb.Command{submit(t, 600, "q", "many", ""), submit(t, 5, "q", "few", "a"), submit(t, 2, "q", "few", "b"), test.set}
		expect := func(text, name string, want int) {
			if line := fmt.Sprintf("\nfanfold_queue_%s_tasks{namespace=\"default\",queue=\"q\"} ",
				name); !strings.Contains(text, fmt.Sprint(line, want, "\n")) {
				_, got, _ := strings.Cut(text, line)
				t.Errorf("%s: %s tasks: got %.5q, want %d", test.name, name, got, want)
			}
		}
		before := scrapeAfter(t, entries...)
		expect(before, "waiting", test.start)
		expect(before, "held", 607-test.start)
		after := scrapeAfter(t, append(entries, []*fsmpb.Command{{Kind: &fsmpb.Command_OpenSession{OpenSession: worker}}})...)
		expect(after, "running", test.start)
		expect(after, "waiting", test.left)
	}
}

func TestMetrics_EveryQueueWithWorkHasSeries(t *testing.T) {
	var fuller []*fsmpb.Command
	for i := range 1001 {
		fuller = append(fuller, submit(t, 2, fmt.Sprint("q", i), "t", "")...)
	}
	text := scrapeAfter(t, fuller, submit(t, 1, "small", "t", ""))
	for _, name := range []string{"waiting_tasks", "running_tasks", "slots", "oldest_wait_seconds", "paused"} {
		if !strings.Contains(text, "\nfanfold_queue_"+name+`{namespace="default",queue="small"} `) {
			t.Errorf("no fanfold_queue_%s for the smallest queue", name)
		}
	}
}
