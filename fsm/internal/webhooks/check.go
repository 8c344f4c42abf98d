package webhooks

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Check verifies the redundant state of webhooks: the graph references and receipt counts of
// sources, and the counters and indexes of endpoints.
func (c Checker) Check() {
	m := c.Machine
	hooks := m.FeatureMemory(txn.MemoryWebhooks).(*hooks)
	sources, receipts := 0, map[uint64]uint64{}
	m.Stored().Scan([]byte{record.TagReceipt}, []byte{record.TagReceipt + 1}, func(k, b []byte) bool {
		r := decodeReceipt(b)
		receipts[r.source]++
		c.Timers[string(record.KeyTimer(r.expires, record.TimerReceipt, record.TaskRef{Job: record.JobID(k[1:])}))] = true
		return true
	})
	m.Stored().Scan([]byte{record.TagSource}, []byte{record.TagSource + 1}, func(k, b []byte) bool {
		ns, name := parseHookName(k)
		s := decodeSource(ns, name, b)
		sources++
		if s.makesJobs() {
			c.Refs[s.graph]++
		}
		if receipts[s.id] != s.receipts {
			c.Bad("webhook source %s has %d receipts and says %d", s.name, receipts[s.id], s.receipts)
		}
		return true
	})
	if sources != hooks.sources {
		c.Bad("%d webhook sources are stored and %d in memory", sources, hooks.sources)
	}
	keys := map[string]bool{}
	endpoints := 0
	m.Stored().Scan([]byte{record.TagEndpoint}, []byte{record.TagEndpoint + 1}, func(k, b []byte) bool {
		ns, name := parseHookName(k)
		endpoints++
		p := hooks.byName[ns][name]
		if p == nil || hooks.byID[p.id] != p || !bytes.Equal(p.encode(), b) {
			c.Bad("webhook endpoint %s is stored and not the one in memory", name)
			return true
		}
		c.checkDeliveries(p, keys)
		return true
	})
	if endpoints != len(hooks.byID) {
		c.Bad("%d webhook endpoints are stored and %d in memory", endpoints, len(hooks.byID))
	}
	c.Index("delivery", record.TagDelivery, keys)
}

// checkDeliveries verifies an endpoint's counters, and adds to keys the keys that its deliveries
// should have.
func (c Checker) checkDeliveries(p *hookEndpoint, keys map[string]bool) {
	var pending, ended uint64
	low := append(keyDeliveries(p.id), partDelivery)
	c.Machine.Stored().Scan(low, record.PrefixEnd(low), func(k, b []byte) bool {
		d := decodeDelivery(parseDelivery(k), b)
		keys[string(k)] = true
		if d.state == DeliveryPending {
			pending++
			keys[string(keyDue(d.ref, d.dueMS))] = true
			return true
		}
		ended++
		at := c.Machine.Stored().Get(keyEnded(p.id, d.position))
		if !bytes.Equal(at, record.BigEndian.AppendUint64(nil, d.ref.Seq)) || d.position < p.head || d.position >= p.tail {
			c.Bad("delivery %d of endpoint %s ended at place %d, where another is", d.ref.Seq, p.name, d.position)
		}
		keys[string(keyEnded(p.id, d.position))] = true
		return true
	})
	if pending != p.pending || ended != p.ended {
		c.Bad("webhook endpoint %s has %d pending and %d ended deliveries and says %d and %d", p.name, pending, ended, p.pending, p.ended)
	}
	if p.pending > PendingMax || p.ended > EndedMax {
		c.Bad("webhook endpoint %s is over its bounds: %d pending, %d ended", p.name, p.pending, p.ended)
	}
}

// DumpHooks prints sources, endpoints and deliveries, without secrets.
func (v View) DumpHooks(b *strings.Builder) {
	sources, err := v.Sources("")
	record.Must(err)
	for _, s := range sources {
		fmt.Fprintf(b, "source %s %s runs %s secrets %d paused %v received %d duplicates %d\n",
			s.Name, s.Scheme, s.Workflow, len(s.Secrets), s.Paused, s.Received, s.Duplicates)
	}
	endpoints, err := v.Endpoints("")
	record.Must(err)
	for _, p := range endpoints {
		fmt.Fprintf(b, "endpoint %s %s secrets %d paused %v disabled %q pending %d delivered %d failed %d dropped %d\n",
			p.Name, p.URL, len(p.Secrets), p.Paused, p.Disabled, p.Pending, p.Delivered, p.Failed, p.Dropped)
		low := append(keyDeliveries(p.ID), partDelivery)
		v.Disk.Scan(low, record.PrefixEnd(low), func(k, val []byte) bool {
			d := decodeDelivery(parseDelivery(k), val)
			fmt.Fprintf(b, "  delivery %d %s %s %s attempts %d", d.ref.Seq, d.event, d.job, d.state, d.attempts)
			if d.state == DeliveryPending {
				fmt.Fprintf(b, " due %d", d.dueMS)
			}
			fmt.Fprintln(b)
			return true
		})
	}
}
