//go:build full

package main

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const campaignGraph = `{"v":1,"name":"campaign","output":{"op":"input"},"steps":[
	{"name":"all","kind":"jobs","task":"mail","input":{"op":"input"},"graph":{
		"v":1,"name":"mail","output":{"op":"input"},
		"steps":[{"name":"send","kind":"task","task":"send","input":{"op":"input"}}]}}]}`

// This needs a site, because the nodes of sdktest check all jobs after each log entry.
func TestPreview_HasBoundedWorkFor200000Jobs(t *testing.T) {
	const parents, children = 2000, 200_000
	onSite(t, func(s *site) {
		api := apiv1connect.NewFanfoldClient(s.web, "http://"+siteAddress)
		items, err := json.Marshal(make([]int, children/parents))
		s.must(err)
		campaigns := slices.Repeat([]*apiv1.Job{{Graph: []byte(campaignGraph), Input: &apiv1.Value{Inline: items}}}, 20)
		for range parents / len(campaigns) {
			_, err := api.SubmitJobs(s.Context(), &apiv1.SubmitJobsRequest{Jobs: campaigns})
			s.must(err)
			time.Sleep(time.Second)
		}
		for workflow, want := range map[string]struct {
			effect             string
			selected, affected uint64
		}{
			"campaign": {selected: parents, effect: statusview.JobReached, affected: children},
			"mail":     {selected: children, effect: statusview.ParentFails, affected: parents},
		} {
			var pages, relativesRead uint32
			counting := func(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
				page, err := api.PreviewBulk(s.Context(), q)
				s.must(err)
				pages++
				relativesRead = binary.BigEndian.Uint32(page.Effects.Counted)
				if counts := page.Workflows; len(counts) > 0 && counts[0].Jobs > 20_000 {
					s.Errorf("one page has %v", counts)
				}
				return page, nil
			}
			cancel := &apiv1.BulkOperation{Action: "CANCEL", Filter: &apiv1.ListJobsRequest{Workflow: workflow}}
			p, err := statusview.PreviewOperation(counting, "", cancel)
			s.must(err)
			s.Logf("%s: %d pages, %d relatives read", workflow, pages, relativesRead)
			_, affected := p.Count(want.effect, false)
			if p.Jobs != want.selected || affected != want.affected || !p.Estimate {
				s.Errorf("%s: want an estimate of %+v, got %d jobs and %v", workflow, want, p.Jobs, p.Consequences())
			}
			if pages > 11 || relativesRead > 30_000 {
				s.Errorf("%s: too much work", workflow)
			}
		}
	})
}
