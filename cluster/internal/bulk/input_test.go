package bulk_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

type order struct {
	Note  string `json:"note"`
	Email string `json:"email"`
}

var (
	shipOrder = sdk.NewTask("ship", func(_ context.Context, o order) (order, error) { return o, nil })
	annsEmail = map[string]string{"email": "ann@example.com"}
)

func (s *site) order(noteBytes int, email string) string {
	return must(shipOrder.Submit(s.t.Context(), s.Client(), order{strings.Repeat("x", noteBytes), email})).ID()
}

func (s *site) dryRun(f *filter) *apiv1.PreviewBulkResponse {
	q := &apiv1.PreviewBulkRequest{Operation: op("CANCEL", f)}
	return must(s.api.PreviewBulk(s.t.Context(), q))
}

func TestWhereInput_SelectsOneCustomerAndCountsTheRest(t *testing.T) {
	run(t, 3, func(t *testing.T, s *site) {
		anns := map[string]bool{}
		for _, noteBytes := range []int{0, 200, 100_000} {
			anns[s.order(noteBytes, "ann@example.com")] = true
			s.order(noteBytes, "joann@example.com")
			s.order(300_000, "ann@example.com")
		}
		if diff := cmp.Diff(anns, s.list(&filter{WhereInput: annsEmail})); diff != "" {
			t.Errorf("the list (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(anns, s.list(&filter{WhereInput: annsEmail, Text: "ship"})); diff != "" {
			t.Errorf("the list with a text (-want +got):\n%s", diff)
		}
		if got := s.list(&filter{Words: []string{"ANN@example", "ship"}}); len(got) != 6 {
			t.Errorf("words find %d jobs, want 6", len(got))
		}

		// A page reads beyond its last job, and must not count those inputs twice.
		var unsearched uint64
		for q := (&filter{WhereInput: annsEmail, PageSize: 1}); ; {
			page := must(s.api.ListJobs(t.Context(), q))
			unsearched += page.GetUnsearched()
			if q.PageToken = page.GetNextPageToken(); q.PageToken == "" {
				break
			}
		}
		var errs []error
		for _, err := range s.Client().List(t.Context(), sdk.JobFilter{WhereInput: new(sdk.Having(annsEmail))}) {
			errs = append(errs, err)
		}
		last, ok := errors.AsType[*sdk.UnsearchedError](errs[len(errs)-1])
		if unsearched != 3 || len(errs) != 4 || !ok || last.Jobs != 3 || last.Example == "" {
			t.Errorf("the pages count %d unsearched inputs, and the SDK yields %v", unsearched, errs)
		}

		if p := s.dryRun(&filter{WhereInput: annsEmail}); p.GetUnsearched() != 3 || len(p.GetSamples()) != 3 {
			t.Errorf("the preview: %v", p)
		}
		s.apply(op("CANCEL", &filter{WhereInput: annsEmail}), 3, 0)
		if diff := cmp.Diff(anns, s.list(&filter{State: "CANCELED"})); diff != "" {
			t.Errorf("the canceled jobs (-want +got):\n%s", diff)
		}
		for _, f := range []*filter{{Words: []string{"ann"}}, {WhereInput: map[string]string{"email": ""}}} {
			_, err := s.api.StartBulk(t.Context(), &apiv1.StartBulkRequest{Operation: op("CANCEL", f)})
			if connect.CodeOf(err) != connect.CodeInvalidArgument {
				t.Errorf("%v: %v", f, err)
			}
		}
	})
}

func TestPreview_SamplesShowWhatElseATextMatches(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		for range 20 {
			s.order(0, "ann@example.com")
		}
		s.order(0, "joann@example.com")
		samples := s.dryRun(&filter{Text: "ann@example.com"}).GetSamples()
		isJoanns := func(s *apiv1.BulkSample) bool { return strings.Contains(s.GetInput(), "joann") }
		if len(samples) != 4 || !slices.ContainsFunc(samples, isJoanns) {
			t.Error(samples)
		}
	})
}

func TestWhereInput_FindsAForkThatReusesResults(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		pack := sdk.NewTask("pack", func(_ context.Context, o order) (order, error) { return o, nil })
		flow := sdk.NewWorkflow("order", func(in sdk.Ref[order]) sdk.Ref[order] {
			return sdk.Then(sdk.Then(in, pack), shipOrder)
		})
		s.StartWorker(sdk.WorkerConfig{}, flow)
		job := must(flow.Submit(t.Context(), s.Client(), order{Email: "ann@example.com"}))
		must(job.Await(t.Context()))
		fork := must(s.Client().Fork(t.Context(), job.ID(), "ship", sdk.WithAnswers(sdk.Answers{Repeat: []string{"*"}})))
		if found := s.list(&filter{WhereInput: annsEmail}); !found[fork] || !found[job.ID()] {
			t.Errorf("found %v, want %s and its fork %s", found, job.ID(), fork)
		}
	})
}
