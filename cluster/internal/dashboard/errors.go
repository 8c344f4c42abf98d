package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// errorGroup is a row of the errors page: the tasks that back off after an error, and the jobs that
// it has failed. One of the two may be nil.
type errorGroup struct {
	Fingerprint        string
	ErrorType, Message string
	FirstMS, LastMS    int64 // 0 for tasks that only snooze
	Retrying           *apiv1.RetryGroup
	Failed             *apiv1.DeadGroup
}

func (g *errorGroup) size() uint64 { return g.Retrying.GetCount() + g.Failed.GetJobs() }

// seen widens the times of the group.
func (g *errorGroup) seen(firstMS, lastMS int64) {
	if firstMS != 0 {
		g.FirstMS = min(cmp.Or(g.FirstMS, firstMS), firstMS)
		g.LastMS = max(g.LastMS, lastMS)
	}
}

// errorVariant is one of the distinct messages of a group, among its jobs in one state.
type errorVariant struct {
	*apiv1.ErrorMessage
	State string
}

// Variants returns the group's messages, or nil if they are all the same.
func (g *errorGroup) Variants() (all []errorVariant) {
	for _, m := range g.Failed.GetMessages() {
		all = append(all, errorVariant{m, "FAILURE"})
	}
	for _, m := range g.Retrying.GetMessages() {
		all = append(all, errorVariant{m, "RETRY"})
	}
	if !slices.ContainsFunc(all, func(v errorVariant) bool { return v.Text != all[0].Text }) {
		return nil
	}
	return all
}

// errorOrders are the orders of the errors page, by the parameter sort.
var errorOrders = []struct {
	name, title string
	compare     func(a, b *errorGroup) int
}{
	{"", "Most frequent", func(a, b *errorGroup) int { return cmp.Compare(b.size(), a.size()) }},
	{"first", "First seen", func(a, b *errorGroup) int { return cmp.Compare(b.FirstMS, a.FirstMS) }},
	{"last", "Last seen", func(a, b *errorGroup) int { return cmp.Compare(b.LastMS, a.LastMS) }},
}

type errorsView struct {
	filter           // only the namespace, queue and task
	Groups           lines[*errorGroup]
	Retrying, Failed uint64
	Partial          bool
	Orders           []tab
}

// errorGroups shows the retries and the dead-letter queue by error. A queue or a task in the query
// restricts the page to their retries, as it did when those had a page of their own.
func (d *dashboard) errorGroups(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	f := filter{Namespace: q.Get("namespace"), Queue: q.Get("queue"), Task: q.Get("task")}
	retries, err := d.retryGroups(ctx, f)
	if err != nil {
		return nil, err
	}
	var dead *apiv1.ListDeadGroupsResponse
	if !f.Narrowed() {
		request := &apiv1.ListDeadGroupsRequest{Namespace: f.Namespace, Consistency: stale, IgnoreAddresses: true}
		if dead, err = call(ctx, d.api.ListDeadGroups, request); err != nil {
			return nil, err
		}
	}
	v := &errorsView{filter: f, Partial: retries.GetPartial() || dead.GetPartial()}
	groups := mergeErrors(dead.GetGroups(), retries.GetGroups())
	for _, g := range groups {
		v.Retrying += g.Retrying.GetCount()
		v.Failed += g.Failed.GetJobs()
	}
	for _, order := range errorOrders {
		chosen := order.name == q.Get("sort")
		if chosen {
			slices.SortStableFunc(groups, order.compare)
		}
		href := f.Address("errors", "sort", order.name)
		v.Orders = append(v.Orders, tab{Title: order.title, Href: href, Here: chosen})
	}
	v.Groups = first(groups)
	return v, nil
}

// mergeErrors joins the groups that have the same fingerprint.
func mergeErrors(dead []*apiv1.DeadGroup, retries []*apiv1.RetryGroup) (all []*errorGroup) {
	byFingerprint := map[string]*errorGroup{}
	of := func(fingerprint, errorType, message string) *errorGroup {
		if byFingerprint[fingerprint] == nil {
			byFingerprint[fingerprint] = &errorGroup{Fingerprint: fingerprint, ErrorType: errorType, Message: message}
			all = append(all, byFingerprint[fingerprint])
		}
		return byFingerprint[fingerprint]
	}
	for _, failed := range dead {
		g := of(failed.GetFingerprint(), failed.GetNewest().GetErrorType(), failed.GetNewest().GetMessage())
		g.Failed = failed
		g.seen(failed.GetFirstMs(), failed.GetLastMs())
	}
	for _, retrying := range retries {
		g := of(retrying.GetFingerprint(), retrying.GetErrorType(), retrying.GetMessage())
		g.Retrying = retrying
		g.seen(retrying.GetFirstMs(), retrying.GetLastMs())
	}
	return all
}
