package dashboard

import (
	"bytes"
	"context"
	"embed"
	"html/template"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/dashboard/items"
	"github.com/fanfold/fanfold/cluster/glance"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

//go:embed assets
var assets embed.FS

//go:embed pages/*.html
var templates embed.FS

// Path is the folder of the pages.
const Path = "/ui/"

// policy lets a page load its own style and script, and nothing else: what users have stored can run nowhere.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// view is what a page shows. seen is what earlier looks at the same page have left.
type view func(ctx context.Context, q url.Values, seen *memory) (any, error)

// memory is what a page that is kept up to date has seen so far. The zero value is a page that was just opened.
type memory struct {
	alone bool // the page's stream brings what takes long
	rates glance.Meter
	logs  logTail
	input struct {
		value
		read bool
	}
	results map[string]stepResults // of map-reduce steps, by name
	picture *items.Picture         // of a map
	changed *cells                 // in it, since the look before; nil: the page has none
	rest    time.Duration          // the least until the next look
	cost    time.Duration          // of the last one

	cluster *apiv1.ClusterStatusResponse // at this look
	unknown error                        // why there is none
}

// share is the part of a core that one page may take: a look that took long is followed by a long pause.
const share = 50

// paid tells how long a look took. Of two the shorter one counts: on a busy machine the other says little.
func (m *memory) paid(cost time.Duration) {
	least := cost
	if m.cost != 0 {
		least = min(cost, m.cost)
	}
	m.rest, m.cost = share*least, cost
}

// timed returns a function that calls paid with the time since.
func (m *memory) timed() func() {
	began := time.Now()
	return func() { m.paid(time.Since(began)) }
}

// page is one of the folder.
type page struct {
	title string
	view  view
	menu  string // the page of the menu that it belongs to
}

// dashboard serves the pages of one node.
type dashboard struct {
	api   apiv1connect.FanfoldHandler
	pages map[string]page // by file name
	order []string
	tmpl  *template.Template
	live  chan struct{} // a place for each stream

	streams apiv1connect.FanfoldClient
	clocks  clocks
}

// New returns what answers below Path. api is the node's own.
func New(api apiv1connect.FanfoldHandler) http.Handler {
	d := &dashboard{api: api, streams: streams(api), live: make(chan struct{}, liveMax), pages: map[string]page{}}
	for _, p := range []struct {
		name string
		page page
	}{
		{"overview", page{"Overview", d.overview, "overview"}},
		{"jobs", page{"Jobs", d.jobs, "jobs"}},
		{"job", page{"Job", d.job, "jobs"}},
		{"task", page{"Task", d.task, "jobs"}},
		{"map", page{"Map", d.items, "jobs"}},
		{"bulk", page{"Bulk action", d.bulk, "jobs"}},
		{"start", page{"Start a job", d.start, "jobs"}},
		{"retry", page{"Retry job", d.retry, "jobs"}},
		{"fork", page{"Fork job", d.fork, "jobs"}},
		{"retries", page{"Retries", d.retries, "retries"}},
		{"dead", page{"Dead jobs", d.dead, "dead"}},
		{"deadjobs", page{"Dead jobs", d.deadJobs, "dead"}},
		{"queues", page{"Queues", d.queues, "queues"}},
		{"queue", page{"Queue", d.queue, "queues"}},
		{"tasktypes", page{"Tasks", d.taskTypes, "tasktypes"}},
		{"tasktype", page{"Task type", d.taskType, "tasktypes"}},
		{"workers", page{"Workers", d.workers, "workers"}},
		{"versions", page{"Workflow versions", d.versions, "jobs"}},
		{"limits", page{"Limits", d.limits, "limits"}},
		{"schedules", page{"Schedules", d.schedules, "schedules"}},
		{"schedule", page{"Schedule", d.schedule, "schedules"}},
		{"batches", page{"Batches", d.batches, "batches"}},
		{"batch", page{"Batch", d.batch, "batches"}},
		{"webhooks", page{"Webhooks", d.webhooks, "webhooks"}},
		{"deliveries", page{"Deliveries", d.deliveries, "webhooks"}},
		{"delivery", page{"Delivery", d.delivery, "webhooks"}},
		{"namespaces", page{"Namespaces", d.namespaces, "namespaces"}},
		{"cluster", page{"Cluster", d.cluster, "cluster"}},
		{"tokens", page{"Tokens", d.tokens, "cluster"}},
		{"audit", page{"Audit log", d.audit, "cluster"}},
	} {
		d.pages[p.name], d.order = p.page, append(d.order, p.name)
	}
	d.tmpl = template.Must(template.New("").Funcs(functions).ParseFS(templates, "pages/*.html"))
	files, err := fs.Sub(assets, "assets")
	if err != nil {
		panic(err) // the folder is in the binary
	}
	mux := http.NewServeMux()
	mux.Handle("GET "+Path+"assets/", http.StripPrefix(Path+"assets/", http.FileServerFS(files)))
	mux.HandleFunc("GET "+Path+"{$}", func(w http.ResponseWriter, _ *http.Request) { goTo(w, "overview", http.StatusFound) })
	mux.HandleFunc("GET "+Path+"{page}", d.get)
	own := http.NewCrossOriginProtection()
	own.SetDenyHandler(http.HandlerFunc(d.elsewhere))
	mux.Handle("POST "+Path+"do", own.Handler(http.HandlerFunc(d.do)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		allowed := policy
		if _, decoder := decoderOf(r); decoder != "" {
			allowed = strings.Replace(policy, "connect-src 'self'", "connect-src 'self' "+decoder, 1)
		}
		h.Set("Content-Security-Policy", allowed)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		mux.ServeHTTP(w, r)
	})
}

// goTo sends the browser to a page of this folder. http.Redirect would make the address absolute, and lose what a proxy has before it.
func goTo(w http.ResponseWriter, page string, status int) {
	w.Header().Set("Location", page)
	w.WriteHeader(status)
}

// frame is what every page has around what it shows.
type frame struct {
	Name, Title string
	Heading     string // names the thing that the page is about; "": Title does
	Section     link   // of the menu
	Menu        []link
	Token       string
	Back        string // this page with all that it shows
	Namespace   string
	Typed       url.Values // what a form is filled with
	Asked       string     // the address that the node was asked by
	Nodes       []string   // pages of the other nodes, when this one was asked by its own address
	Decoder     string     // of encoded values, by the browser's user
	NoLeader    string     // why nothing can be changed; "": it can
	Error       string
	View        any

	status int // of HTTP; 0: 200
}

type link struct {
	Name, Title string
	Here        bool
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
	tokenOf(w, r) // from now on the request has one
	if r.URL.Query().Has("live") {
		d.stream(w, r, name, p)
		return
	}
	f := d.look(r, name, p, &memory{alone: true})
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if f.status != 0 {
		w.WriteHeader(f.status)
	}
	d.render(w, "frame", f)
}

// look asks for all that a page shows. Without an answer the page says why.
func (d *dashboard) look(r *http.Request, name string, p page, seen *memory) *frame {
	q := r.URL.Query()
	q.Del("live")
	f := &frame{Name: name, Title: p.title, Token: tokenOf(nil, r), Back: name, Namespace: q.Get("namespace"), Asked: r.Host}
	if len(q) > 0 {
		f.Back += "?" + q.Encode()
	}
	for _, n := range d.order {
		if d.pages[n].menu == n {
			f.Menu = append(f.Menu, link{n, d.pages[n].title, n == p.menu})
		}
	}
	f.Section = link{p.menu, d.pages[p.menu].title, p.menu == name}
	f.Decoder, _ = decoderOf(r)
	ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
	defer cancel()
	seen.cluster, seen.unknown = call(ctx, d.api.ClusterStatus, &apiv1.ClusterStatusRequest{Brief: name != "overview"})
	if seen.unknown != nil {
		f.NoLeader = told(seen.unknown)
	} else {
		f.Nodes, f.NoLeader = neighbours(seen.cluster, r.Host, r.TLS != nil)
	}
	v, err := p.view(ctx, q, seen)
	if filled, ok := v.(interface{ typed() url.Values }); ok && err == nil {
		f.Typed = filled.typed()
	}
	if err != nil {
		f.Error, f.status = told(err), http.StatusBadGateway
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
	var out bytes.Buffer // a template that fails leaves no half page
	if err := d.tmpl.ExecuteTemplate(&out, name, f); err != nil {
		out.Reset()
		out.WriteString("cannot render this page: " + template.HTMLEscapeString(err.Error()))
	}
	_, _ = w.Write(out.Bytes())
}
