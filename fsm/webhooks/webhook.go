package webhooks

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Bounds of webhooks. At a bound the command is refused, unless a line says otherwise.
const (
	sourcesMax   = 1000 // of the cluster
	endpointsMax = 1000 // of the cluster
	// endpointsInMax bounds what the end of one job may cost: a delivery for each.
	endpointsInMax = 32 // of a namespace
	secretsMax     = 2  // live at once: the old one and the new one
	secretBytesMin = 16
	secretBytesMax = 256
	hookFilterMax  = 100 // events or workflows that a source or an endpoint names
	hookURLMax     = 2048

	toleranceDefaultMS = 300_000
	toleranceMaxMS     = 24 * 3_600_000
	hookBytesDefault   = 1 << 20
	hookBytesMax       = 25 << 20
	parallelDefault    = 4
	parallelMax        = 64
	timeoutDefaultMS   = 15_000
	timeoutMinMS       = 100
	timeoutMaxMS       = 60_000
)

// Schemes by which senders sign.
const (
	SchemeStandard = "standard"
	SchemeGitHub   = "github"
	SchemeStripe   = "stripe"
)

// Events that are delivered to endpoints.
const (
	EventJobSuccess  = "job.success"
	EventJobFailure  = "job.failure"
	EventJobCanceled = "job.canceled"
	EventTaskDead    = "task.dead"
	EventTest        = "webhook.test" // only when it is asked for
)

// Events are those that an endpoint may choose from.
var Events = []string{EventJobSuccess, EventJobFailure, EventJobCanceled, EventTaskDead}

// hookSource turns what a sender posts into jobs or signals.
type hookSource struct {
	id          uint64
	namespace   string
	name        string
	scheme      string
	secrets     [][]byte
	toleranceMS int64
	maxBytes    uint32
	events      []string
	graph       record.GraphHash // the source counts as one that uses it
	options     []byte
	retainMS    int64
	paused      bool
	createdMS   int64
	lastMS      int64
	received    uint64
	duplicates  uint64
	receipts    uint64 // that are remembered

	signal, about string // messages are signals, and graph is that of the job that they start; zero: none
}

// makesJobs reports whether the source has a graph.
func (s *hookSource) makesJobs() bool { return s.graph != record.GraphHash{} }

func (s *hookSource) encode() []byte {
	e := record.NewEncoder(256 + len(s.options))
	e.Uint(s.id)
	e.Str(s.scheme)
	e.List(s.secrets)
	e.Int(s.toleranceMS)
	e.Uint(uint64(s.maxBytes))
	e.Strs(s.events)
	e.Raw(s.graph[:])
	e.Bytes(s.options)
	e.Int(s.retainMS)
	e.Bool(s.paused)
	e.Int(s.createdMS)
	e.Int(s.lastMS)
	e.Uint(s.received)
	e.Uint(s.duplicates)
	e.Uint(s.receipts)
	if s.signal != "" { // from version 3 of the cluster on
		e.Str(s.signal)
		e.Str(s.about)
	}
	return e
}

func decodeSource(namespace, name string, b []byte) *hookSource {
	d := record.NewDecoder("webhook source", b)
	s := &hookSource{namespace: namespace, name: name, id: d.Uint(), scheme: d.Str(), secrets: d.List(), toleranceMS: d.Int(),
		maxBytes: d.U32(), events: d.Strs()}
	copy(s.graph[:], d.Raw(len(s.graph)))
	if s.options = d.Bytes(); len(s.options) == 0 {
		s.options = nil
	}
	s.retainMS, s.paused, s.createdMS, s.lastMS = d.Int(), d.Bool(), d.Int(), d.Int()
	s.received, s.duplicates, s.receipts = d.Uint(), d.Uint(), d.Uint()
	if len(d.B) > 0 {
		s.signal, s.about = d.Str(), d.Str()
	}
	d.End()
	return s
}

// hookEndpoint is where events are delivered to. All of them are in memory: the end of every job asks for
// those of its namespace.
type hookEndpoint struct {
	id        uint64
	namespace string
	name      string
	url       string
	secrets   [][]byte
	events    []string // none = all
	workflows []string // none = all
	parallel  uint32
	timeoutMS int64
	paused    bool
	disabled  string // why it gets no more; "" = it does
	createdMS int64
	notBefore int64 // the receiver asked for quiet until then

	// Invariant: pending is the number of deliveries in PENDING, ended of all others. Those that ended are
	// numbered in that order, from head (the oldest that may be left) to tail (the next number).
	pending, ended, head, tail uint64

	delivered, failed, dropped uint64
	lastStatus                 uint32
	lastError                  string
	lastMS                     int64

	dirty bool // not stored
	gone  bool // not stored: it was deleted
}

func (p *hookEndpoint) encode() []byte {
	e := record.NewEncoder(256 + len(p.url) + len(p.lastError))
	e.Uint(p.id)
	e.Str(p.url)
	e.List(p.secrets)
	e.Strs(p.events)
	e.Strs(p.workflows)
	e.Uint(uint64(p.parallel))
	e.Int(p.timeoutMS)
	e.Bool(p.paused)
	e.Str(p.disabled)
	e.Int(p.createdMS)
	e.Int(p.notBefore)
	for _, n := range []uint64{p.pending, p.ended, p.head, p.tail, p.delivered, p.failed, p.dropped} {
		e.Uint(n)
	}
	e.Uint(uint64(p.lastStatus))
	e.Str(p.lastError)
	e.Int(p.lastMS)
	return e
}

func decodeEndpoint(namespace, name string, b []byte) *hookEndpoint {
	d := record.NewDecoder("webhook endpoint", b)
	p := &hookEndpoint{namespace: namespace, name: name, id: d.Uint(), url: d.Str(), secrets: d.List(), events: d.Strs(), workflows: d.Strs(),
		parallel: d.U32(), timeoutMS: d.Int(), paused: d.Bool(), disabled: d.Str(), createdMS: d.Int(), notBefore: d.Int()}
	for _, n := range []*uint64{&p.pending, &p.ended, &p.head, &p.tail, &p.delivered, &p.failed, &p.dropped} {
		*n = d.Uint()
	}
	p.lastStatus, p.lastError, p.lastMS = d.U32(), d.Str(), d.Int()
	d.End()
	return p
}

// wants reports whether an event of a workflow is delivered to the endpoint.
func (p *hookEndpoint) wants(event, workflow string) bool {
	return p.disabled == "" && (len(p.events) == 0 || slices.Contains(p.events, event)) &&
		(len(p.workflows) == 0 || slices.Contains(p.workflows, workflow))
}

// hooks are the endpoints in memory, and how many sources there are.
type hooks struct {
	byName  map[string]map[string]*hookEndpoint // namespace, name
	byID    map[uint64]*hookEndpoint
	ordered map[string][]*hookEndpoint // of a namespace, by name
	changed []*hookEndpoint
	sources int
}

func newHooks() *hooks {
	return &hooks{byName: map[string]map[string]*hookEndpoint{}, byID: map[uint64]*hookEndpoint{}, ordered: map[string][]*hookEndpoint{}}
}

func (h *hooks) add(p *hookEndpoint) {
	if h.byName[p.namespace] == nil {
		h.byName[p.namespace] = map[string]*hookEndpoint{}
	}
	h.byName[p.namespace][p.name] = p
	h.byID[p.id] = p
	all := append(h.ordered[p.namespace], p)
	slices.SortFunc(all, func(a, b *hookEndpoint) int { return strings.Compare(a.name, b.name) })
	h.ordered[p.namespace] = all
}

func (h *hooks) remove(p *hookEndpoint) {
	p.gone = true
	delete(h.byID, p.id)
	delete(h.byName[p.namespace], p.name)
	h.ordered[p.namespace] = slices.DeleteFunc(h.ordered[p.namespace], func(o *hookEndpoint) bool { return o == p })
	if len(h.ordered[p.namespace]) == 0 {
		delete(h.ordered, p.namespace)
		delete(h.byName, p.namespace)
	}
}

func (h *hooks) touch(p *hookEndpoint) {
	if !p.dirty {
		p.dirty = true
		h.changed = append(h.changed, p)
	}
}

// Flush writes the changed endpoints.
func (t Tx) Flush() {
	h := t.hooks()
	for _, p := range h.changed {
		if p.dirty = false; !p.gone {
			t.Set(keyEndpoint(p.namespace, p.name), p.encode())
		}
	}
	h.changed = h.changed[:0]
}

func Load(m *kernel.Machine) {
	hooks := newHooks()
	m.SetFeatureMemory(kernel.MemoryWebhooks, hooks)
	m.Stored().Scan([]byte{record.TagSource}, []byte{record.TagSource + 1}, func(_, _ []byte) bool {
		hooks.sources++
		return true
	})
	m.Stored().Scan([]byte{record.TagEndpoint}, []byte{record.TagEndpoint + 1}, func(k, v []byte) bool {
		ns, name := parseHookName(k)
		hooks.add(decodeEndpoint(ns, name, v))
		return true
	})
}

func (t Tx) hooks() *hooks { return t.M.FeatureMemory(kernel.MemoryWebhooks).(*hooks) }

func (t Tx) source(namespace, name string) *hookSource {
	if b := t.Get(keySource(namespace, name)); b != nil {
		return decodeSource(namespace, name, b)
	}
	return nil
}

func (t Tx) setSource(s *hookSource) { t.Set(keySource(s.namespace, s.name), s.encode()) }

func noSource(namespace, name string) *kernel.Refusal {
	return kernel.Refuse(kernel.CodeNotFound, "there is no webhook source %q in namespace %s: `fanfold webhook source list` lists them", name, namespace)
}

func noEndpoint(namespace, name string) *kernel.Refusal {
	return kernel.Refuse(kernel.CodeNotFound, "there is no webhook endpoint %q in namespace %s: `fanfold webhook endpoint list` lists them", name, namespace)
}

// checkHookURL is a coarse sieve, the API has a finer one. Who is behind the name is checked when it is dialled,
// by the node that does.
func checkHookURL(text string) *kernel.Refusal {
	if len(text) > hookURLMax {
		return kernel.Refuse(kernel.CodeTooLarge, "the URL has %d bytes, the limit is %d", len(text), hookURLMax)
	}
	rest, ok := strings.CutPrefix(text, "https://")
	if !ok {
		rest, ok = strings.CutPrefix(text, "http://")
	}
	host, _, _ := strings.Cut(rest, "/")
	if !ok || host == "" || strings.ContainsAny(host, "@") || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r == '#' || r == 0x7f }) {
		return kernel.Refuse(kernel.CodeInvalid, "the URL must have the form https://host/path, without a user name or a fragment")
	}
	return nil
}

func checkFilter(what string, names []string) *kernel.Refusal {
	if len(names) > hookFilterMax {
		return kernel.Refuse(kernel.CodeTooLarge, "%d %s are listed, the limit is %d; an empty list means all", len(names), what, hookFilterMax)
	}
	for _, n := range names {
		if !kernel.ValidName(n) {
			return kernel.Refuse(kernel.CodeInvalid, "each of the %s needs a name of 1 to 255 bytes, without control characters", what)
		}
	}
	return nil
}

func checkSecrets(secrets [][]byte) *kernel.Refusal {
	if len(secrets) > secretsMax {
		return kernel.Refuse(kernel.CodeInvalid, "%d secrets were given, but only %d can be active at once: the new one and the old one", len(secrets), secretsMax)
	}
	for _, s := range secrets {
		if len(s) < secretBytesMin || len(s) > secretBytesMax {
			return kernel.Refuse(kernel.CodeInvalid, "a secret must have %d to %d bytes, not %d", secretBytesMin, secretBytesMax, len(s))
		}
	}
	return nil
}

// nextSecrets is what is live after a SetWebhook.
func nextSecrets(old [][]byte, c *fsmpb.SetWebhook) ([][]byte, *kernel.Refusal) {
	if r := checkSecrets(c.Secrets); r != nil {
		return nil, r
	}
	switch {
	case c.Rotate && len(c.Secrets) != 1:
		return nil, kernel.Refuse(kernel.CodeInvalid, "a rotation takes one secret, the new one; %d are given", len(c.Secrets))
	case c.Rotate && len(old) > 0 && bytes.Equal(c.Secrets[0], old[0]):
		return old, nil // the same call again
	case c.Rotate && len(old) > 0:
		return [][]byte{c.Secrets[0], old[0]}, nil
	case len(c.Secrets) == 0 && len(old) == 0:
		return nil, kernel.Refuse(kernel.CodeInvalid, "a secret is required to authenticate the sender of a message")
	case len(c.Secrets) == 0:
		return old, nil
	}
	return c.Secrets, nil
}
