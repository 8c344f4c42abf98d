package jobtree

import (
	"hash/fnv"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// maxOpen limits the expanded nodes that a URL lists.
const maxOpen = 100

// Location is the state of a job page, all of which is in its URL.
type Location struct {
	Namespace, Job string
	View           string // "" for the graph
	// The selection is a step of the job Of ("" for Job), or an item of that step. Without Step, it
	// is the job Of itself.
	Of, Step, Shard string
	Open            []string // keys of the expanded nodes
	OpenAll         bool
	Down            bool   // the graph runs from top to bottom
	Only            string // the name of the Look that the list of steps is filtered by
}

// ParseLocation reads a Location from the query of a job page.
func ParseLocation(q url.Values) Location {
	l := Location{
		Namespace: q.Get("namespace"), Job: strings.TrimSpace(q.Get("id")), View: q.Get("view"), Only: q.Get("only"),
		Of: q.Get("of"), Step: q.Get("step"), Shard: strings.TrimSpace(q.Get("shard")), Down: q.Get("flow") == "down",
	}
	if open := q.Get("open"); open == "all" {
		l.OpenAll = true
	} else if open != "" {
		l.Open = strings.SplitN(open, ".", maxOpen+1)
	}
	return l
}

// String returns the page's relative URL.
func (l Location) String() string {
	open, flow := strings.Join(l.Open[:min(len(l.Open), maxOpen)], "."), ""
	if l.OpenAll {
		open = "all"
	}
	if l.Down {
		flow = "down"
	}
	if l.Of == l.Job {
		l.Of = ""
	}
	var address strings.Builder
	address.WriteString("job?id=" + url.QueryEscape(l.Job))
	for _, p := range [...][2]string{
		{"namespace", l.Namespace}, {"view", l.View}, {"only", l.Only}, {"of", l.Of}, {"step", l.Step}, {"shard", l.Shard},
		{"open", open}, {"flow", flow},
	} {
		if p[1] != "" {
			address.WriteString("&" + p[0] + "=" + url.QueryEscape(p[1]))
		}
	}
	return address.String()
}

// In returns the location of another view of the same selection.
func (l Location) In(view string) Location {
	l.View, l.Only = view, ""
	return l
}

// Listing returns the location of the list of the steps that have a Look.
func (l Location) Listing(look string) Location {
	l.View, l.Only = "steps", look
	return l
}

// Select returns the location with another selection.
func (l Location) Select(job, step, shard string) Location {
	l.Of, l.Step, l.Shard = job, step, shard
	return l
}

// Expanded returns the location in which all nodes are expanded, or none.
func (l Location) Expanded(all bool) Location {
	l.Open, l.OpenAll = nil, all
	if !all && l.Of != "" && l.Of != l.Job { // the selection would keep its ancestors expanded
		return l.Select("", "", "")
	}
	return l
}

// Href returns the URL that selects n.
func (n *Node) Href() string {
	if n.Entry != nil {
		return n.Parent.entryHref(n.Entry.GetNumber())
	}
	if n.Step == nil {
		return n.tree.At.Select(n.jobID, "", "").String()
	}
	return n.tree.At.Select(n.Job.GetId(), n.Step.GetName(), "").String()
}

// ToggleHref returns the URL that expands or collapses n.
func (n *Node) ToggleHref() string {
	l := n.tree.At
	l.Open, l.OpenAll = slices.DeleteFunc(slices.Clone(n.tree.open), func(key string) bool { return key == n.Key }), false
	if !n.Open {
		l.Open = slices.Insert(l.Open, 0, n.Key)
	} else if n.tree.Selected.inside(n) { // the selection would keep n expanded
		l = l.Select("", "", "")
	}
	return l.String()
}

// keyOf returns a short name for a step of a job, or with step "" for the job.
func keyOf(job, step string) string {
	h := fnv.New64a()
	h.Write([]byte(job + "/" + step))
	return strconv.FormatUint(h.Sum64()%(1<<41), 36)
}
