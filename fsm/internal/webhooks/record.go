package webhooks

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Limits and defaults of webhook settings. A command that exceeds a limit is rejected.
const (
	sourcesMax   = 1000 // per cluster
	endpointsMax = 1000 // per cluster
	// namespaceEndpointsMax limits the cost of ending a job, which creates a delivery for each
	// endpoint.
	namespaceEndpointsMax = 32 // per namespace
	secretsMax            = 2  // active at once: the old one and the new one
	secretBytesMin        = 16
	secretBytesMax        = 256
	hookFilterMax         = 100 // events or workflows in one filter
	hookURLMax            = 2048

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

// Signature schemes of inbound messages.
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
	EventTest        = "webhook.test" // sent only on request
)

// Events lists the events that an endpoint can subscribe to.
var Events = []string{EventJobSuccess, EventJobFailure, EventJobCanceled, EventTaskDead}

// hookSource is the record of a source, which turns inbound messages into jobs or signals.
type hookSource struct {
	id          uint64
	namespace   string
	name        string
	scheme      string
	secrets     [][]byte
	toleranceMS int64
	maxBytes    uint32
	events      []string
	graph       record.GraphHash // the source holds a reference to it; zero if it only sends signals
	options     []byte
	retainMS    int64
	paused      bool
	createdMS   int64
	lastMS      int64
	received    uint64
	duplicates  uint64
	receipts    uint64 // number of stored receipts

	signal, subjectPointer string // if messages become signals: their name, and the subject's JSON pointer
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
	if s.signal != "" { // only from cluster version 3
		e.Str(s.signal)
		e.Str(s.subjectPointer)
	}
	return e
}

func decodeSource(namespace, name string, b []byte) *hookSource {
	d := record.NewDecoder("webhook source", b)
	s := &hookSource{namespace: namespace, name: name, id: d.Uint(), scheme: d.Str(), secrets: d.List(), toleranceMS: d.Int(),
		maxBytes: d.U32(), events: d.Strs()}
	copy(s.graph[:], d.Raw(len(s.graph)))
	s.options = d.Bytes()
	if len(s.options) == 0 {
		s.options = nil
	}
	s.retainMS = d.Int()
	s.paused = d.Bool()
	s.createdMS = d.Int()
	s.lastMS = d.Int()
	s.received = d.Uint()
	s.duplicates = d.Uint()
	s.receipts = d.Uint()
	if len(d.Rest) > 0 {
		s.signal, s.subjectPointer = d.Str(), d.Str()
	}
	d.End()
	return s
}

// hookEndpoint is the record of an endpoint, to which events are delivered. All endpoints are kept
// in memory, because the end of every job looks up those of its namespace.
type hookEndpoint struct {
	id        uint64
	namespace string
	name      string
	url       string
	secrets   [][]byte
	events    []string // empty means all
	workflows []string // empty means all
	parallel  uint32
	timeoutMS int64
	paused    bool
	disabled  string // why it gets no more deliveries; "" if it is enabled
	createdMS int64
	notBefore int64 // the receiver asked for no requests before this time

	// Invariant: pending counts the deliveries in PENDING, and ended counts all others. Ended
	// deliveries are numbered in the order in which they ended, and the stored ones lie in [head,
	// tail).
	pending, ended, head, tail uint64

	delivered, failed, dropped uint64
	lastStatus                 uint32
	lastError                  string
	lastMS                     int64

	dirty   bool // in memory only: changed since the last Flush
	deleted bool // in memory only: deleted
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
	p.lastStatus = d.U32()
	p.lastError = d.Str()
	p.lastMS = d.Int()
	d.End()
	return p
}

// wants reports whether an event of a workflow is delivered to the endpoint.
func (p *hookEndpoint) wants(event, workflow string) bool {
	return p.disabled == "" && (len(p.events) == 0 || slices.Contains(p.events, event)) &&
		(len(p.workflows) == 0 || slices.Contains(p.workflows, workflow))
}

// hooks is the in-memory state: all endpoints, and the number of sources.
type hooks struct {
	byName  map[string]map[string]*hookEndpoint // by namespace, then by name
	byID    map[uint64]*hookEndpoint
	ordered map[string][]*hookEndpoint // by namespace, sorted by name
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
	p.deleted = true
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
func Flush(t *txn.Tx) {
	h := memoryOf(t.Env)
	for _, p := range h.changed {
		p.dirty = false
		if !p.deleted {
			t.Set(keyEndpoint(p.namespace, p.name), p.encode())
		}
	}
	h.changed = h.changed[:0]
}

// Load reads the endpoints into memory and counts the sources.
func Load(m *kernel.Machine) {
	hooks := newHooks()
	m.SetFeatureMemory(txn.MemoryWebhooks, hooks)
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

func memoryOf(m txn.MemoryOwner) *hooks { return m.FeatureMemory(txn.MemoryWebhooks).(*hooks) }

func loadSource(t *txn.Tx, namespace, name string) *hookSource {
	if b := t.Get(keySource(namespace, name)); b != nil {
		return decodeSource(namespace, name, b)
	}
	return nil
}

func setSource(t *txn.Tx, s *hookSource) { t.Set(keySource(s.namespace, s.name), s.encode()) }

func noSource(namespace, name string) *refusal.Refusal {
	return refusal.New(refusal.CodeNotFound,
		"there is no webhook source %q in namespace %s: `fanfold webhook source list` lists them", name, namespace)
}

func noEndpoint(namespace, name string) *refusal.Refusal {
	return refusal.New(refusal.CodeNotFound,
		"there is no webhook endpoint %q in namespace %s: `fanfold webhook endpoint list` lists them", name, namespace)
}

// The byte that follows the endpoint's ID in the keys of its deliveries and of their two indexes.
const (
	partDelivery = 'd'
	partEnded    = 'e'
	partDue      = 'p'
)

func keyHook(tag byte, namespace, name string) []byte {
	return append(append(append([]byte{tag}, namespace...), 0), name...)
}

func keySource(namespace, name string) []byte { return keyHook(record.TagSource, namespace, name) }

func keyEndpoint(namespace, name string) []byte { return keyHook(record.TagEndpoint, namespace, name) }

// parseHookName parses the key of a source or endpoint.
func parseHookName(k []byte) (namespace, name string) {
	namespace, name, _ = strings.Cut(string(k[1:]), "\x00")
	return namespace, name
}

func keyReceipt(hash record.JobID) []byte {
	return append(record.NewKey(record.TagReceipt), hash[:]...)
}

func keyDeliveries(endpoint uint64) []byte {
	return record.BigEndian.AppendUint64(record.NewKey(record.TagDelivery), endpoint)
}

func keyDelivery(r record.DeliveryRef) []byte {
	return record.BigEndian.AppendUint64(append(keyDeliveries(r.Endpoint), partDelivery), r.Seq)
}

func keyEnded(endpoint, position uint64) []byte {
	return record.BigEndian.AppendUint64(append(keyDeliveries(endpoint), partEnded), position)
}

func parseEnded(k []byte) (position uint64) { return record.BigEndian.Uint64(k[10:]) }

func keyDue(r record.DeliveryRef, due int64) []byte {
	return record.BigEndian.AppendUint64(record.BigEndian.AppendUint64(append(keyDeliveries(r.Endpoint), partDue), uint64(due)), r.Seq)
}

// parseDelivery is the inverse of keyDelivery.
func parseDelivery(k []byte) record.DeliveryRef {
	return record.DeliveryRef{Endpoint: record.BigEndian.Uint64(k[1:]), Seq: record.BigEndian.Uint64(k[10:])}
}

func parseDue(k []byte) (r record.DeliveryRef, due int64) {
	return record.DeliveryRef{Endpoint: record.BigEndian.Uint64(k[1:]), Seq: record.BigEndian.Uint64(k[18:])}, int64(record.BigEndian.Uint64(k[10:]))
}
