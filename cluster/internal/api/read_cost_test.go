package api

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// fullStore is a node with a few failed and retrying jobs among many successful ones.
type fullStore struct {
	m   *fsm.Machine
	api http.Handler
}

func newFullStore(t *testing.T, jobs int) fullStore {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	h.Apply(fsm.FinishUpgrade(fsm.Version))
	h.Apply(fsmtest.OpenWorker("w", 8, "a"))
	g := fsmtest.Build(t, "flow", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "a", Input: dag.Input()}))
	})
	start := func() fsm.Grant {
		options := &fsmpb.JobOptions{Attributes: map[string]string{"customer": "1"}}
		c := fsmtest.WithOptions(fsmtest.Submit("", g, "1"), options)
		c.GetSubmitJob().Job = ulid.Make().Bytes()
		return h.Apply(c).Grants[0]
	}
	h.Apply(fsmtest.Complete(start(), "1"), fsmtest.Failure(start(), "no", true), fsmtest.Failure(start(), "no", false))
	h.M.Settle()
	err := fsmtest.CloneJobs(h.M.Store, jobs, func(i int) fsm.JobState {
		switch i % (jobs / 4) {
		case 0:
			return fsm.JobFailure
		case 1:
			return fsm.JobRunning
		}
		return fsm.JobSuccess
	})
	if err = errors.Join(err, h.M.Store.IndexRareKeys(t.Context())); err != nil {
		t.Fatal(err)
	}
	return fullStore{m: h.M, api: New(&testHost{id: "n1", m: h.M}, Config{})}
}

// read makes a call that is written as "METHOD FIELDS", and counts the keys that it touches.
func (s fullStore) read(ctx context.Context, call string) (keys uint64, res *httptest.ResponseRecorder) {
	method, fields, _ := strings.Cut(call, " ")
	if method != "ListProblems" && method != "ListBatches" {
		fields = strings.TrimSuffix(`"consistency":"CONSISTENCY_STALE",`+fields, ",")
	}
	address := "http://localhost/fanfold.v1.Fanfold/" + method
	req := httptest.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader("{"+fields+"}"))
	req.Header.Set("Content-Type", "application/json")
	res = httptest.NewRecorder()
	before := s.m.Store.KeysRead()
	s.api.ServeHTTP(res, req)
	return s.m.Store.KeysRead() - before, res
}

func TestReads_TouchNoMoreKeysInATenfoldStore(t *testing.T) {
	small, large := newFullStore(t, 500), newFullStore(t, 5000)
	for _, test := range []struct {
		call string
		jobs int // in the response to ListJobs
	}{
		{call: `ListJobs "pageSize":20`, jobs: 20},
		{call: `ListJobs "pageSize":20,"state":"SUCCESS"`, jobs: 20},
		{call: `ListJobs "state":"FAILURE"`, jobs: 5},
		{call: `ListJobs "state":"FAILURE","where":{"customer":"1"}`, jobs: 5},
		{call: `ListJobs "state":"FAILURE","where":{"absent":""}`, jobs: 5},
		{call: `ListJobs "state":"RUNNING"`, jobs: 5},
		{call: `ListJobs "state":"RETRY","queue":"default"`, jobs: 5},
		{call: `ListJobs "error":"no"`, jobs: 10},
		{call: `ListJobs "state":"PENDING"`},
		{call: `ListJobs "state":"PAUSED"`},
		{call: `ListJobs "state":"CANCELED"`},
		{call: `ListJobs "scheduled":true`},
		{call: "ListRetries"},
		{call: "ListVersions"},
		{call: "ListProblems"},
		{call: "ListDead"},
		{call: "ListDeadGroups"},
		{call: "ListQueues"},
		{call: "ListWorkers"},
		{call: "ListWorkflows"},
		{call: "ListSchedules"},
		{call: `ListBatches "stale":true`},
		{call: "ListLimits"},
		{call: "ListBulks"},
	} {
		few, _ := small.read(t.Context(), test.call)
		many, res := large.read(t.Context(), test.call)
		if res.Code != http.StatusOK || few == 0 || many > few {
			t.Errorf("%s: %d keys, then %d: %d %.200s", test.call, few, many, res.Code, res.Body)
		}
		jobs := strings.Count(res.Body.String(), `"createdMs"`)
		if strings.HasPrefix(test.call, "ListJobs") && jobs != test.jobs {
			t.Errorf("%s: %d jobs, want %d", test.call, jobs, test.jobs)
		}
	}
	before := large.m.Store.KeysRead()
	if _, err := large.m.BacklogOffsets(); err != nil || large.m.Store.KeysRead()-before > 20 {
		t.Errorf("the backlog takes %d keys: %v", large.m.Store.KeysRead()-before, err)
	}
}

func TestReads_StopWhenTheCallerHasGone(t *testing.T) {
	s := newFullStore(t, 500)
	node := &server{host: &testHost{m: s.m}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	read := 0
	_, err := withView(ctx, node, &read, func(v *fsm.View, read *int) (*int, error) {
		return read, v.Summarizer().Each(fsm.JobID{}, func(*fsm.Summary) bool {
			*read++
			if *read == 10 {
				cancel()
			}
			return true
		})
	})
	if !errors.Is(err, context.Canceled) || read != 10 {
		t.Errorf("read %d jobs: %v", read, err)
	}
	for name, scan := range map[string]func(*fsm.View) error{
		"iterator": func(v *fsm.View) error { _, _, err := v.DeadWorkflows("default"); return err },
		"scan":     func(v *fsm.View) error { _, err := v.NotUndone(); return err },
	} {
		if err := s.m.Read(ctx, scan); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
