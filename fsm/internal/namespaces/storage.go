package namespaces

import (
	"bytes"
	"context"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/signals"
)

// Every key of the store is listed here, as data that a namespace is shown or as overhead. The
// consistency check fails for any other, so a feature that stores something new must account for it.

// jobParts says as what each part of a job's data is reported.
var jobParts = map[string]string{
	"jobs": "abfikmnoprtuwxz", "journals": "j", "checkpoints": "s", "logs": "l", "attempts": "ehy", "views": "v", "signals": "gq",
	"streams": "d",
}

func kindOfPart(part byte) string {
	for kind, parts := range jobParts { // Order-independent: a part is listed once.
		if strings.IndexByte(parts, part) >= 0 {
			return kind
		}
	}
	return ""
}

// owned lists the tags whose records belong to a namespace.
var owned = [256]struct {
	kind  string
	owner func(s *storageScan, key, value []byte) string
}{
	record.TagJob:     {"jobs", ownerInValue},
	record.TagData:    {"", func(s *storageScan, k, _ []byte) string { return s.ownerAt(record.TagJob, k[1:17]) }},
	record.TagBlob:    {"large values", func(s *storageScan, _, v []byte) string { return s.ownerAt(record.TagJob, job.DecodeBlob(v).Owner[:]) }},
	record.TagRequest: {"replies", ownerInValue},
	record.TagBufferedSignal: {"signals", func(s *storageScan, k, _ []byte) string {
		return signals.Of(s.v.View).SubjectNamespace(record.KeyHash(k[1:]))
	}},
	record.TagBatch:    {"batches", ownerInValue},
	record.TagMember:   {"batches", func(s *storageScan, k, _ []byte) string { return s.ownerAt(record.TagBatch, k[1:17]) }},
	record.TagDead:     {"jobs", ownerInKey},
	record.TagSchedule: {"schedules", ownerInKey},
	record.TagSource:   {"webhooks", ownerInKey},
	record.TagEndpoint: {"webhooks", (*storageScan).noteEndpoint},
	record.TagDelivery: {"webhooks", func(s *storageScan, k, _ []byte) string { return s.endpoints[record.BigEndian.Uint64(k[1:])] }},
	record.TagCatalog:  {"workflows", func(s *storageScan, k, v []byte) string { return ownerInKey(s, k[1:], v) }},
}

// unowned lists the other tags.
var unowned = []byte{
	// Reported with the record that refers to them.
	record.TagChunk, record.TagBuffered,
	// The cluster's own, or shared by namespaces. The first two are the machine record and graphs.
	0x01, 0x12, record.TagConf, record.TagRefs, record.TagZone, record.TagToken,
	record.TagAuditEvent, record.TagNodes, record.TagRemovedNode, record.TagIncidents,
	// Settings, of which there is a limited number.
	record.TagSession, record.TagQueue, record.TagKind, record.TagControl, record.TagLimit, record.TagNamespace, record.TagRedrive, record.TagBound,
	record.TagAgenda,
	// Indexes, whose records are small.
	record.TagRunnable, record.TagTimer, record.TagWall, record.TagHeld, record.TagLease, record.TagUserKey, record.TagReceipt, record.TagEnded,
	record.TagRunning, record.TagWaits, record.TagSignalKey, record.TagSignalBuffer, record.TagSubject, record.TagKeyQueue, record.TagOffer,
	record.TagPartition, record.TagLimiter, record.TagBegan, record.TagUnique, record.TagStuck, record.TagUncertain,
	record.TagKeptPlace,
}

type storageScan struct {
	v         View
	endpoints map[uint64]string // their namespaces, by ID
	lastKey   []byte            // the latest lookup of ownerAt
	lastOwner string
	lastJob   record.JobID // the latest lookup of keptAs
	lastKept  manage.Kept
}

func ownerInValue(_ *storageScan, _, value []byte) string {
	return record.NewDecoder("owner", value).Str()
}

func ownerInKey(_ *storageScan, key, _ []byte) string {
	name, _, _ := bytes.Cut(key[1:], []byte{0})
	return string(name)
}

// ownerAt returns the namespace of the job or batch with an ID, or "".
func (s *storageScan) ownerAt(tag byte, id []byte) string {
	if key := append([]byte{tag}, id...); !bytes.Equal(key, s.lastKey) {
		s.lastKey, s.lastOwner = key, ""
		if b := s.v.Disk.Get(key); b != nil {
			s.lastOwner = ownerInValue(s, key, b)
		}
	}
	return s.lastOwner
}

func (s *storageScan) noteEndpoint(key, value []byte) string {
	owner := ownerInKey(s, key, value)
	s.endpoints[record.NewDecoder("webhook endpoint", value).Uint()] = owner
	return owner
}

// keptAs returns the kind under which to report the data of a job that retention has to keep, and
// for other jobs the given kind.
func (s *storageScan) keptAs(id record.JobID, kind string) string {
	if id != s.lastJob {
		a := s.v.Ancestry()
		s.lastJob = id
		s.lastKept = manage.WhyKept(a, a.Job(id))
	}
	switch s.lastKept {
	case manage.KeptForCompensation, manage.KeptForEffect:
		return "stuck compensations"
	case manage.KeptForParent:
		return "uncollected detached children"
	}
	return kind
}

// Storage returns the uncompressed bytes that a namespace stores, by kind. It reads most of the state.
func (v View) Storage(ctx context.Context, namespace string) (sizes map[string]uint64, err error) {
	defer record.Catch(&err)
	s, sizes := storageScan{v: v, endpoints: map[uint64]string{}}, map[string]uint64{}
	for tag, rule := range owned {
		if rule.owner == nil {
			continue
		}
		for k, b := range v.Disk.ScanTag(byte(tag)) {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			if rule.owner(&s, k, b) != namespace {
				continue
			}
			kind, size := rule.kind, uint64(len(k)+len(b))
			switch tag {
			case record.TagJob:
				kind = s.keptAs(record.ParseJobKey(k), kind)
			case record.TagData:
				kind = s.keptAs(record.JobID(k[1:17]), kindOfPart(k[17]))
				size += signals.Of(v.View).InboxBytes(k, b)
			case record.TagBlob:
				blob := job.DecodeBlob(b)
				kind = s.keptAs(blob.Owner, kind)
				size += blob.Size
			}
			sizes[kind] += size
		}
	}
	return sizes, nil
}

// checkStorage verifies that every key is of a kind that is accounted for. It looks at one key of
// each kind, because tests run it after every entry.
func (c Checker) checkStorage() {
	it := c.Machine.Stored().Iter([]byte{0}, []byte{0xff})
	defer func() { record.Must(it.Close()) }()
	for ok := it.First(); ok; {
		k := it.Key()
		kind, known := k[:1], owned[k[0]].owner != nil || bytes.IndexByte(unowned, k[0]) >= 0
		if k[0] == record.TagData {
			kind, known = k[:18], kindOfPart(k[17]) != ""
		}
		if !known {
			c.Bad("the key %x is in no account: list it in namespaces/storage.go", k)
		}
		ok = it.SeekGE(record.PrefixEnd(bytes.Clone(kind)))
	}
}
