package problems

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxDeliveriesRead is how many of an endpoint's pending deliveries are read, those due first.
const maxDeliveriesRead = 100

// endpoint is a webhook endpoint with what its deliveries show.
type endpoint struct {
	*fsm.EndpointView
	oldestMS    int64  // when the oldest pending delivery was created
	attempts    uint32 // the most that a pending delivery has failed
	deliveredMS int64  // the latest success; 0: none is kept
}

func (f *Facts) readEndpoints(v *fsm.View) error {
	all, err := v.Endpoints(f.Namespace)
	if err != nil {
		return err
	}
	for _, view := range all {
		e := endpoint{EndpointView: view}
		read := 0
		err := v.DueDeliveries(e.ID, 0, func(d *fsm.DeliveryView) bool {
			e.oldestMS = min(cmp.Or(e.oldestMS, d.CreatedMS), d.CreatedMS)
			e.attempts = max(e.attempts, d.Attempts)
			read++
			return read < maxDeliveriesRead
		})
		if err != nil {
			return err
		}
		if e.deliveredMS, err = v.LastDeliveredMS(e.ID); err != nil {
			return err
		}
		f.endpoints = append(f.endpoints, e)
	}
	return nil
}

// failingEndpoints finds the webhook endpoints that do not get their events. A paused one is not
// meant to.
func (f *Facts) failingEndpoints() (all []found) {
	for _, e := range f.endpoints {
		if p := f.endpointProblem(e); p != nil && !e.Paused {
			p.Title = "Webhook endpoint " + e.Name + " " + p.Title
			all = append(all, found{p, e.Name})
		}
	}
	return all
}

func (f *Facts) endpointProblem(e endpoint) *apiv1.Problem {
	if e.Disabled != "" {
		return &apiv1.Problem{
			Severe: true, Title: "is disabled", Evidence: sentence(e.Disabled) + " It misses all events since then.",
			Advice:  "Fix the receiver and resume the endpoint, or delete it.",
			Command: f.commandOn(e.Name, "webhook", "endpoint", "resume"),
		}
	}
	// An operator who resumes an endpoint has fixed the status that disabled it.
	failing := e.LastMS != 0 && e.LastStatus/100 != 2 && e.LastStatus != http.StatusGone
	if !failing && e.attempts < 2 { // the first retry follows within seconds
		return nil
	}
	p := &apiv1.Problem{
		Title: "has deliveries that back off", SinceMs: e.oldestMS,
		Evidence: "Pending deliveries: " + humanize.Count(e.Pending) + ".",
		Advice:   "When the receiver works, wait for the retries or send the deliveries now.",
		Command:  f.commandOn(e.Name, "webhook", "delivery", "retry-now"),
	}
	if failing {
		p.Title = "is failing"
		p.Severe = e.Pending > 0 && f.lasts(max(e.oldestMS, e.deliveredMS), stalledAfter)
		p.Evidence += fmt.Sprintf(" The latest attempt, %s ago: %s",
			f.age(e.LastMS), cmp.Or(WithoutURLs(e.LastError), fmt.Sprint("status ", e.LastStatus)))
	}
	if e.Pending == 0 {
		p.Advice = "Its deliveries were given up. Fix the receiver, and replay them."
		p.Command = f.command("webhook", "delivery", "replay", "--failed", e.Name)
	} else if !f.HasBulk {
		p.Command = f.commandOn(e.Name, "webhook", "delivery", "list", "--state", "PENDING")
	}
	return p
}

// urlInError captures the host of a URL that is quoted, and may be cut off. URLs have no spaces.
var urlInError = regexp.MustCompile(`"https?://([^/?"\s]*)\S*?("?:\s|$)`)

// WithoutURLs shortens the URL in a stored error to its host. Up to release 0.9, the errors of
// deliveries quoted the whole URL, which may be an earlier one of the endpoint.
func WithoutURLs(text string) string { return urlInError.ReplaceAllString(text, `"$1$2`) }
