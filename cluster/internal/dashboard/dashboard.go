package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/dashboard/items"
	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// pageTimeout limits all reads of one page together.
const pageTimeout = 5 * time.Second

//go:embed assets
var assets embed.FS

//go:embed pages/*.html
var templates embed.FS

// parsedTemplates parses the templates on first use, so that a node that serves no page does not
// pay for them.
var parsedTemplates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(functions).ParseFS(templates, "pages/*.html"))
})

// Path is the URL prefix of the dashboard.
const Path = "/ui/"

// contentSecurityPolicy lets a page load only the dashboard's own assets, so that stored user data
// can never run as a script.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; " +
	"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// view loads the data that a page shows. state carries over between refreshes of the same page.
type view func(ctx context.Context, q url.Values, state *pageState) (any, error)

// pageState is what a live page keeps between refreshes. The zero value is a page that was just
// opened.
type pageState struct {
	id       string // see frame.ID
	initial  bool   // this is the initial load, so slow parts are left to the live stream
	logs     logTail
	input    itemInput
	results  map[string]stepResults // of map-reduce steps, by name
	picture  *items.Picture         // of the map page
	changed  *cells                 // changes to picture since the last refresh; nil on other pages
	delay    time.Duration          // minimum delay until the next refresh
	cost     time.Duration          // duration of the last refresh
	rendered func()                 // if not nil, the stream calls it after rendering the page

	cluster    *apiv1.ClusterStatusResponse // as of this refresh
	clusterErr error                        // why cluster is nil
}

// refreshCostFactor is the ratio of the delay after a refresh to its duration, so that one page
// uses about 2% of a core.
const refreshCostFactor = 50

// recordCost records the duration of a refresh. It uses the shorter of the last two, because one
// slow refresh on a busy host says little.
func (m *pageState) recordCost(cost time.Duration) {
	least := cost
	if m.cost != 0 {
		least = min(cost, m.cost)
	}
	m.delay, m.cost = refreshCostFactor*least, cost
}

// timed returns a function that calls recordCost with the time elapsed since timed was called.
func (m *pageState) timed() func() {
	began := time.Now()
	return func() { m.recordCost(time.Since(began)) }
}

// page describes one page of the dashboard.
type page struct {
	title string
	view  view
	menu  string // the menu entry under which it appears
}

// dashboard serves the pages of one node.
type dashboard struct {
	api   apiv1connect.FanfoldHandler
	pages map[string]page // by file name
	live  chan struct{}   // semaphore that limits the live streams

	client func() apiv1connect.FanfoldClient
	clocks clocks
	rates  sharedRates
}

// New returns the handler for the URLs under Path. api is the node's own API.
func New(api apiv1connect.FanfoldHandler) http.Handler {
	d := &dashboard{api: api, client: localClient(api), live: make(chan struct{}, maxLiveStreams)}
	d.pages = map[string]page{
		"overview":   {"Overview", d.overview, "overview"},
		"jobs":       {"Jobs", d.jobs, "jobs"},
		"job":        {"Job", d.job, "jobs"},
		"task":       {"Task", d.task, "jobs"},
		"map":        {"Map", d.items, "jobs"},
		"bulk":       {"Bulk action", d.bulk, "jobs"},
		"bulks":      {"Bulk operations", d.bulkOperations, "jobs"},
		"start":      {"Start a job", d.workflows, "jobs"},
		"retry":      {"Retry job", d.retry, "jobs"},
		"fork":       {"Fork job", d.fork, "jobs"},
		"form":       {"Form", d.openForm, "overview"},
		"errors":     {"Errors", d.errorGroups, "errors"},
		"deadjobs":   {"Failed jobs", d.deadJobs, "errors"},
		"queues":     {"Queues", d.queues, "queues"},
		"queue":      {"Queue", d.queue, "queues"},
		"workflows":  {"Workflows", d.workflows, "workflows"},
		"workflow":   {"Workflow", d.workflow, "workflows"},
		"tasktypes":  {"Tasks", d.taskTypes, "tasktypes"},
		"tasktype":   {"Task type", d.taskType, "tasktypes"},
		"workers":    {"Workers", d.workers, "workers"},
		"versions":   {"Workflow versions", d.versions, "jobs"},
		"limits":     {"Limits", d.limits, "limits"},
		"schedules":  {"Schedules", d.schedules, "schedules"},
		"schedule":   {"Schedule", d.schedule, "schedules"},
		"batches":    {"Batches", d.batches, "batches"},
		"batch":      {"Batch", d.batch, "batches"},
		"webhooks":   {"Webhooks", d.webhooks, "webhooks"},
		"deliveries": {"Deliveries", d.deliveries, "webhooks"},
		"delivery":   {"Delivery", d.delivery, "webhooks"},
		"namespaces": {"Namespaces", d.namespaces, "namespaces"},
		"cluster":    {"Cluster", d.cluster, "cluster"},
		"tokens":     {"Tokens", d.tokens, "cluster"},
		"audit":      {"Audit log", d.audit, "cluster"},
	}
	mux := http.NewServeMux()
	mux.Handle("GET "+Path+"assets/", http.StripPrefix(Path, http.FileServerFS(assets)))
	mux.HandleFunc("GET "+Path+"{$}", func(w http.ResponseWriter, _ *http.Request) { redirect(w, "overview", http.StatusFound) })
	mux.HandleFunc("GET "+Path+"{page}", d.get)
	own := http.NewCrossOriginProtection()
	own.SetDenyHandler(http.HandlerFunc(d.rejectCrossSite))
	mux.Handle("POST "+Path+"do", own.Handler(http.HandlerFunc(d.do)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		allowed := contentSecurityPolicy
		if _, decoder := decoderOf(r); decoder != "" {
			allowed = strings.Replace(contentSecurityPolicy, "connect-src 'self'", "connect-src 'self' "+decoder, 1)
		}
		h.Set("Content-Security-Policy", allowed)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		mux.ServeHTTP(w, r)
	})
}

// redirect sends the browser to a relative address. http.Redirect would make it absolute, and lose
// a proxy's path prefix.
func redirect(w http.ResponseWriter, page string, status int) {
	w.Header().Set("Location", page)
	w.WriteHeader(status)
}

// frame is the data of the layout around every page.
type frame struct {
	Name, Title string
	Heading     string // names the page's subject; if empty, Title does
	Section     link   // the menu entry
	Menu        []link
	MoreMenu    []link
	Token       string
	ID          string // of this page load, for derivedID
	Back        string // this page's relative address, with its query
	Namespace   string
	User        string // who is signed in, or ""
	CanSignOut  bool
	Asked       string   // the request's Host
	Nodes       []string // other nodes' dashboards, if this node was reached at its own address
	Decoder     string   // URL of the user's decoder for encoded values
	NoLeader    string   // why changes are impossible; "" if they are possible
	Error       string
	View        any

	status  int // HTTP status; 0 means 200
	permits func(request proto.Message) bool
}

// Content renders the template that has the page's name.
func (f *frame) Content() (template.HTML, error) {
	var out strings.Builder
	err := parsedTemplates().ExecuteTemplate(&out, f.Name, f)
	return template.HTML(out.String()), err // the template has escaped it
}

type link struct {
	Name, Title string
	Here        bool
}

// The menu shows the pages that every application needs, and folds the others under "More". It is
// the same on all nodes, because an embedded one has every feature too.
var (
	mainMenu = []string{"overview", "jobs", "errors", "workflows", "schedules", "queues", "tasktypes", "workers"}
	moreMenu = []string{"limits", "batches", "webhooks", "namespaces", "cluster"}
)

func (d *dashboard) menu(names []string, current string) (links []link) {
	for _, name := range names {
		links = append(links, link{Name: name, Title: d.pages[name].title, Here: name == current})
	}
	return links
}

func (d *dashboard) get(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("page")
	p, ok := d.pages[name]
	if !ok {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(http.StatusNotFound)
		d.render(w, "refused", &frame{Title: "Page not found", Error: "The overview links to all pages.", Back: "overview"})
		return
	}
	csrfToken(w, r) // adds the cookie to the request if it is missing
	if r.URL.Query().Has("live") {
		d.stream(w, r, name, p)
		return
	}
	d.respond(w, d.load(r, name, p, &pageState{initial: true}))
}

// respond sends a loaded page.
func (d *dashboard) respond(w http.ResponseWriter, f *frame) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	const policy = "Content-Security-Policy"
	for _, node := range f.Nodes { // live.js loads its icon to find out whether it is up
		w.Header().Set(policy, strings.Replace(w.Header().Get(policy), "img-src ", "img-src "+node+"assets/icon.svg ", 1))
	}
	if f.status != 0 {
		w.WriteHeader(f.status)
	}
	d.render(w, "frame", f)
}

// load fetches everything that a page shows. On failure the frame has the error.
func (d *dashboard) load(r *http.Request, name string, p page, state *pageState) *frame {
	q := r.URL.Query()
	q.Del("live")
	f := &frame{Name: name, Title: p.title, Token: csrfToken(nil, r), Back: name, Namespace: q.Get("namespace"), Asked: r.Host}
	state.id = cmp.Or(state.id, ulid.Make().String())
	f.ID = state.id
	if adviser, ok := d.api.(jobdetail.Adviser); ok {
		f.permits = func(request proto.Message) bool { return adviser.Permits(r.Context(), request) }
	}
	if name == "form" { // it belongs to the page that it came from
		back, _, _ := strings.Cut(d.back(cmp.Or(q.Get("back"), r.PostForm.Get("back"))), "?")
		p.menu = d.pages[back].menu
	}
	if len(q) > 0 {
		f.Back += "?" + q.Encode()
	}
	f.Menu = d.menu(mainMenu, p.menu)
	f.MoreMenu = d.menu(moreMenu, p.menu)
	f.Section = link{p.menu, d.pages[p.menu].title, p.menu == f.Name}
	f.Decoder, _ = decoderOf(r)
	f.User, f.CanSignOut = authz.SignedIn(r)
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	state.cluster, state.clusterErr = call(ctx, d.api.ClusterStatus, &apiv1.ClusterStatusRequest{Brief: name != "overview"})
	if state.clusterErr != nil {
		f.NoLeader = errorText(state.clusterErr)
	} else {
		f.Nodes, f.NoLeader = otherNodes(state.cluster, r.Host, r.TLS != nil)
	}
	if !f.May(actionOfPage(name, q)) {
		f.Error, f.status = "Your role does not allow this action.", http.StatusForbidden
		return f
	}
	v, err := p.view(ctx, q, state)
	if err != nil {
		f.Error, f.status = errorText(err), http.StatusBadGateway
		switch connect.CodeOf(err) {
		case connect.CodeNotFound, connect.CodeInvalidArgument:
			f.status = http.StatusNotFound
		case connect.CodePermissionDenied: // a load balancer counts a 502 against the node
			f.status = http.StatusForbidden
		}
		return f
	}
	if named, ok := v.(interface{ heading() string }); ok {
		f.Heading = named.heading()
	}
	f.View = v
	return f
}

func (d *dashboard) render(w interface{ Write([]byte) (int, error) }, name string, f *frame) {
	var out bytes.Buffer // so that a failing template sends no partial page
	if err := parsedTemplates().ExecuteTemplate(&out, name, f); err != nil {
		out.Reset()
		out.WriteString("cannot render this page: " + template.HTMLEscapeString(err.Error()))
	}
	_, _ = w.Write(escapeDirection(out.Bytes()))
}
