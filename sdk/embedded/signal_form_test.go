//go:build full

package embedded

import (
	"context"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestDashboard_AFunctionsSignalFormStartsFromItsType(t *testing.T) {
	type verdict struct {
		Yes  bool   `json:"yes"`
		Note string `json:"note"`
	}
	signal := sdk.NewSignal[verdict]("verdict")
	review := durable.Define("review", func(ctx context.Context, _ int) (verdict, error) {
		return durable.Receive(ctx, signal, 0)
	})
	inEachForm(t, func(t *testing.T, n *Node) {
		worker := sdk.NewWorker(n.Client(), sdk.WorkerConfig{})
		worker.Register(review)
		go worker.Run(t.Context())
		job := must(review.Submit(t.Context(), n.Client(), 0))
		page := ""
		link := regexp.MustCompile(`href="(form\?[^"]*do=job\.signal[^"]*wait=[1-9][^"]*)"`)
		for deadline := time.Now().Add(time.Minute); !link.MatchString(page); {
			if time.Now().After(deadline) {
				t.Fatalf("the page has no form:\n%s", page)
			}
			time.Sleep(10 * time.Millisecond)
			page = html.UnescapeString(dashboardPage(n, "job?id="+job.ID(), "").Body.String())
		}
		page = html.UnescapeString(dashboardPage(n, link.FindStringSubmatch(page)[1], "").Body.String())
		if !strings.Contains(strings.Join(strings.Fields(page), ""), `>{"note":"","yes":false}</textarea>`) {
			t.Errorf("the form does not start from the type:\n%s", page)
		}
	})
}
