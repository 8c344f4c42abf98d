package webhooks

import (
	"bytes"
	"errors"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// SourceView describes a webhook source. Its secrets are for the node that verifies messages, and
// must not be exposed.
type SourceView struct {
	Namespace, Name, Scheme         string
	Revision                        string
	Secrets                         [][]byte
	ToleranceMS                     int64
	MaxBytes                        uint32
	Events                          []string
	Workflow                        string
	Graph, Options                  []byte // as given to SetWebhook
	Signal, About                   string // the signal's name, and the JSON pointer to its subject
	RetainMS                        int64
	Paused                          bool
	CreatedMS, LastMS               int64
	Received, Duplicates, Remembers uint64
}

// EndpointView describes a webhook endpoint. Its secrets are for the node that signs deliveries,
// and must not be exposed.
type EndpointView struct {
	ID                                         uint64
	Namespace, Name, URL                       string
	Revision                                   string
	Secrets                                    [][]byte
	Events, Workflows                          []string
	Parallel                                   uint32
	TimeoutMS                                  int64
	Paused                                     bool
	Disabled                                   string
	CreatedMS, NotBeforeMS                     int64
	Pending, Ended, Delivered, Failed, Dropped uint64
	LastStatus                                 uint32
	LastError                                  string
	LastMS                                     int64
}

// DeliveryView is a delivery as users see it.
type DeliveryView struct {
	Ref                       record.DeliveryRef
	Event                     string
	Job                       record.JobID // zero for a test event
	State                     DeliveryState
	Attempts                  uint32
	CreatedMS, DueMS, EndedMS int64
	LastStatus                uint32
	LastError                 string
	Body                      []byte
}

// Source returns a webhook source with its secrets, or ErrNotFound.
func (v View) Source(namespace, name string) (s *SourceView, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(keySource(namespace, name))
	if b == nil {
		return nil, job.ErrNotFound
	}
	return v.source(decodeSource(namespace, name, b)), nil
}

func (v View) source(s *hookSource) *SourceView {
	out := &SourceView{
		Namespace: s.namespace, Name: s.name, Scheme: s.scheme, Secrets: s.secrets, ToleranceMS: s.toleranceMS, MaxBytes: s.maxBytes,
		Events: s.events, Signal: s.signal, About: s.subjectPointer,
		Options: s.options, RetainMS: s.retainMS, Paused: s.paused, CreatedMS: v.State.Shown(s.createdMS), LastMS: v.State.Shown(s.lastMS),
		Received: s.received, Duplicates: s.duplicates, Remembers: s.receipts, Revision: s.revision(),
	}
	if s.makesJobs() {
		out.Workflow, out.Graph = v.StoredGraph(s.graph).Name, v.Disk.MustGet(record.KeyGraph(s.graph))
	}
	return out
}

// Sources lists the webhook sources of a namespace ("" for all), sorted by name.
func (v View) Sources(namespace string) (all []*SourceView, err error) {
	defer record.Catch(&err)
	v.eachHook(record.TagSource, namespace, func(ns, name string, b []byte) {
		all = append(all, v.source(decodeSource(ns, name, bytes.Clone(b))))
	})
	return all, nil
}

// Endpoints lists the webhook endpoints of a namespace ("" for all) with their secrets, sorted by
// name.
func (v View) Endpoints(namespace string) (all []*EndpointView, err error) {
	defer record.Catch(&err)
	v.eachHook(record.TagEndpoint, namespace, func(ns, name string, b []byte) {
		all = append(all, v.endpointView(decodeEndpoint(ns, name, b)))
	})
	return all, nil
}

func (v View) eachHook(tag byte, namespace string, f func(ns, name string, b []byte)) {
	prefix := []byte{tag}
	if namespace != "" {
		prefix = keyHook(tag, namespace, "")
	}
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		ns, name := parseHookName(k)
		f(ns, name, b)
		return true
	})
}

func (v View) endpointView(p *hookEndpoint) *EndpointView {
	return &EndpointView{
		ID: p.id, Namespace: p.namespace, Name: p.name, URL: p.url, Secrets: p.secrets, Events: p.events, Workflows: p.workflows,
		Parallel: p.parallel, TimeoutMS: p.timeoutMS, Paused: p.paused, Disabled: p.disabled,
		CreatedMS: v.State.Shown(p.createdMS), NotBeforeMS: v.State.Shown(p.notBefore),
		Pending: p.pending, Ended: p.ended, Delivered: p.delivered, Failed: p.failed, Dropped: p.dropped,
		LastStatus: p.lastStatus, LastError: p.lastError, LastMS: v.State.Shown(p.lastMS), Revision: p.revision(),
	}
}

func (v View) deliveryView(d *delivery) *DeliveryView {
	return &DeliveryView{
		Ref: d.ref, Event: d.event, Job: d.job, State: d.state, Attempts: d.attempts,
		CreatedMS: v.State.Shown(d.createdMS), DueMS: v.State.Shown(d.dueMS),
		EndedMS: v.State.Shown(d.endedMS), LastStatus: d.status, LastError: d.err, Body: d.body,
	}
}

// endpoint returns an endpoint by its name, or ErrNotFound.
func (v View) endpoint(namespace, name string) (*hookEndpoint, error) {
	b := v.Disk.Get(keyEndpoint(namespace, name))
	if b == nil {
		return nil, job.ErrNotFound
	}
	return decodeEndpoint(namespace, name, b), nil
}

// Delivery returns a delivery of an endpoint, or ErrNotFound.
func (v View) Delivery(namespace, endpoint string, r record.DeliveryRef) (d *DeliveryView, err error) {
	defer record.Catch(&err)
	p, err := v.endpoint(namespace, endpoint)
	if err != nil {
		return nil, err
	}
	b := v.Disk.Get(keyDelivery(r))
	if b == nil || p.id != r.Endpoint {
		return nil, job.ErrNotFound
	}
	return v.deliveryView(decodeDelivery(r, b)), nil
}

// Deliveries returns up to limit deliveries of an endpoint in a state (0 for any), newest first,
// starting below the given sequence number (0 for the first page). Pass the returned number to get
// the following page; it is 0 on the last one. Deliveries returns ErrNotFound for an unknown
// endpoint.
func (v View) Deliveries(namespace, endpoint string, state DeliveryState, before uint64, limit int) (all []*DeliveryView, next uint64, err error) {
	defer record.Catch(&err)
	p, err := v.endpoint(namespace, endpoint)
	if err != nil {
		return nil, 0, err
	}
	low := keyDelivery(record.DeliveryRef{Endpoint: p.id})
	high := record.PrefixEnd(append(keyDeliveries(p.id), partDelivery))
	if before > 0 {
		high = keyDelivery(record.DeliveryRef{Endpoint: p.id, Seq: before})
	}
	it := v.Disk.Iter(low, high)
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.Last(); ok; ok = it.Prev() {
		d := decodeDelivery(parseDelivery(it.Key()), bytes.Clone(it.Value()))
		if state != 0 && d.state != state {
			continue
		}
		if len(all) == limit {
			return all, all[limit-1].Ref.Seq, nil
		}
		all = append(all, v.deliveryView(d))
	}
	return all, 0, nil
}

// LastDeliveredMS returns the time of an endpoint's latest successful delivery, or 0 if none is
// kept.
func (v View) LastDeliveredMS(endpoint uint64) (ms int64, err error) {
	defer record.Catch(&err)
	it := v.Disk.Iter(keyEnded(endpoint, 0), keyEnded(endpoint, ^uint64(0)))
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.Last(); ok; ok = it.Prev() { // at most EndedMax
		r := record.DeliveryRef{Endpoint: endpoint, Seq: record.BigEndian.Uint64(it.Value())}
		if d := decodeDelivery(r, v.Disk.MustGet(keyDelivery(r))); d.state == DeliveryDelivered {
			return v.State.Shown(d.endedMS), nil
		}
	}
	return 0, nil
}

// DueDeliveries calls f for an endpoint's pending deliveries that are due at or after from, in
// order of due time, until f returns false. A delivery that is stored after the view was taken is
// due no earlier than the view's time. Both from and DueMS are elapsed times, so changing the wall
// clock delays no delivery.
func (v View) DueDeliveries(endpoint uint64, from int64, f func(d *DeliveryView) bool) (err error) {
	defer record.Catch(&err)
	low := keyDue(record.DeliveryRef{Endpoint: endpoint}, from)
	high := record.PrefixEnd(append(keyDeliveries(endpoint), partDue))
	v.Disk.Scan(low, high, func(k, _ []byte) bool {
		r, _ := parseDue(k)
		d := v.deliveryView(decodeDelivery(r, v.Disk.MustGet(keyDelivery(r))))
		d.DueMS = v.State.Elapsed(d.DueMS)
		return f(d)
	})
	return nil
}
