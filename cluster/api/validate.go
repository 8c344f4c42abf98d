package api

import (
	"crypto/rand"
	"fmt"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Limits of the API. The state machine has its own, which are the same or wider; here a caller is
// told early, and the log is spared.
const (
	inlineMax      = 256 << 10
	blobMax        = 64 << 20
	blobIDBytes    = 16
	chunksMax      = blobMax / inlineMax
	submitJobsMax  = 10_000
	submitBytesMax = 8 << 20
	awaitIDsMax    = 100_000
	nameMax        = 255
	labelsMax      = 64
	helloMax       = 2 << 20 // bytes of a worker's names, types and labels
	queuesMax      = 256
	kindsMax       = 10_000
	slotsMax       = 10_000
	reasonMax      = 4 << 10
	noteMax        = 256
	pageDefault    = 100
	pageMax        = 1000

	// durationMaxMS is a hundred years. It keeps sums of times far from the end of int64.
	durationMaxMS = 100 * 366 * 24 * 3600 * 1000
	timeMaxMS     = 253_402_300_799_000 // the end of the year 9999

	ttlDefaultMS = 15_000
	ttlMinMS     = 1_000
	ttlMaxMS     = 600_000

	defaultNamespace = "default"
)

func invalid(format string, args ...any) error {
	return refuse(fsm.CodeInvalid, fmt.Sprintf(format, args...))
}

func tooLarge(format string, args ...any) error {
	return refuse(fsm.CodeTooLarge, fmt.Sprintf(format, args...))
}

func namespaceOf(name string) (string, error) {
	if name == "" {
		return defaultNamespace, nil
	}
	return name, checkName("namespace", name)
}

func checkName(what, name string) error {
	if !dag.ValidName(name) {
		return invalid("invalid %s %.64q: use 1 to %d characters from A-Z, a-z, 0-9 and ._/-", what, name, nameMax)
	}
	return nil
}

func jobIDOf(text string) (fsm.JobID, error) {
	id, err := fsm.ParseJobID(text)
	if err != nil || id.IsZero() {
		return fsm.JobID{}, invalid("invalid job ID %.64q: expected 26 letters and digits, as printed by `fanfold job list`", text)
	}
	return id, nil
}

// submitOf translates one job, or says what is wrong with it.
func (s *server) submitOf(j *apiv1.Job, into *submitted) (fsm.JobID, *fsmpb.SubmitJob, error) {
	var id fsm.JobID
	var err error
	if j.GetId() == "" {
		id = fsm.JobID(ulid.Make())
	} else if id, err = jobIDOf(j.GetId()); err != nil {
		return id, nil, err
	}
	ns, err := namespaceOf(j.GetNamespace())
	if err != nil {
		return id, nil, err
	}
	if err := s.graphs.check(j.GetGraph()); err != nil {
		return id, nil, err
	}
	input := &into.input
	if err := fillValue(input, "the input", j.GetInput()); err != nil {
		return id, nil, err
	}
	if err := instant("not_before_ms", j.GetNotBeforeMs()); err != nil {
		return id, nil, err
	}
	switch {
	case j.GetRetainMs() < 0 || j.GetRetainMs() > durationMaxMS:
		return id, nil, invalid("retain_ms is %d: expected milliseconds up to %d (100 years), or 0 for the default", j.GetRetainMs(), int64(durationMaxMS))
	case len(j.GetKey()) > nameMax:
		return id, nil, invalid("the idempotency key is %d bytes; the maximum is %d: use a hash of it", len(j.GetKey()), nameMax)
	}
	options, err := optionsOf(j.GetOptions(), input, s.h.Machine().Version())
	if err != nil {
		return id, nil, err
	}
	into.id = id
	into.job = fsmpb.SubmitJob{Job: into.id[:], Namespace: ns, Graph: j.GetGraph(), Input: input,
		NotBeforeMs: j.GetNotBeforeMs(), RetainMs: j.GetRetainMs(), Key: j.GetKey(), Options: options}
	return id, &into.job, nil
}

// submitted is the messages that one job becomes, in one allocation for all jobs of a call.
type submitted struct {
	id    fsm.JobID
	input fsmpb.Value
	job   fsmpb.SubmitJob
}

var jsonNull = []byte("null")

// valueOf translates a value. None at all is JSON's null.
func valueOf(what string, v *apiv1.Value) (*fsmpb.Value, error) {
	out := new(fsmpb.Value)
	return out, fillValue(out, what, v)
}

func fillValue(out *fsmpb.Value, what string, v *apiv1.Value) error {
	inline, blob := v.GetInline(), v.GetBlob()
	switch {
	case blob != nil && len(inline) > 0:
		return invalid("%s is given both inline and as a blob: omit one", what)
	case blob != nil:
		return fillBlob(out, what, blob)
	case len(inline) > inlineMax:
		return tooLarge("%s is %d bytes; the inline maximum is %d: upload larger values as a blob (PutChunk)", what, len(inline), inlineMax)
	case len(inline) == 0:
		out.Inline = jsonNull
	case !validJSON(inline):
		return invalidJSON(what, inline)
	default:
		out.Inline = inline
	}
	return nil
}

func fillBlob(out *fsmpb.Value, what string, b *apiv1.Blob) error {
	switch {
	case len(b.GetId()) != blobIDBytes:
		return invalid("%s: a blob ID must be %d bytes, not %d", what, blobIDBytes, len(b.GetId()))
	case b.GetSize() == 0:
		return invalid("%s: an empty blob is not valid JSON", what)
	case b.GetSize() > blobMax:
		return tooLarge("%s is %d bytes; the maximum is %d: store the data elsewhere and pass a reference", what, b.GetSize(), blobMax)
	case len(b.GetSha256()) != 32:
		return invalid("%s: sha256 must be 32 bytes, not %d", what, len(b.GetSha256()))
	}
	out.Blob = &fsmpb.Blob{Id: b.GetId(), Size: b.GetSize(), Sha256: b.GetSha256()}
	return nil
}

// openOf translates a worker's Hello into the session to open.
func openOf(h *apiv1.Hello) (*fsmpb.OpenSession, error) {
	ns, err := namespaceOf(h.GetNamespace())
	if err != nil {
		return nil, err
	}
	ttl := h.GetTtlMs()
	if ttl == 0 {
		ttl = ttlDefaultMS
	}
	nonce := h.GetNonce()
	if len(nonce) == 0 {
		nonce = make([]byte, 16)
		_, _ = rand.Read(nonce) // never fails
	}
	switch {
	case len(h.GetWorker()) == 0 || len(h.GetWorker()) > nameMax:
		return nil, invalid("a worker needs a name of 1 to %d bytes", nameMax)
	case len(h.GetQueues()) == 0 || len(h.GetQueues()) > queuesMax:
		return nil, invalid("a worker must serve 1 to %d queues, not %d", queuesMax, len(h.GetQueues()))
	case len(h.GetKinds()) == 0 || len(h.GetKinds()) > kindsMax:
		return nil, invalid("a worker must run 1 to %d kinds of task, not %d: register the tasks before Run", kindsMax, len(h.GetKinds()))
	case len(h.GetLabels()) > labelsMax:
		return nil, invalid("a worker can have at most %d labels, not %d", labelsMax, len(h.GetLabels()))
	case ttl < ttlMinMS || ttl > ttlMaxMS:
		return nil, invalid("ttl_ms is %d; it must be from %d to %d", ttl, ttlMinMS, ttlMaxMS)
	case h.GetSlots() > slotsMax:
		return nil, invalid("a worker can have at most %d slots, not %d: start more workers", slotsMax, h.GetSlots())
	case h.GetStrict() && h.GetSlots() == 0:
		return nil, invalid("strict requires slots: set the number of slots that the queues share")
	case len(nonce) != 16:
		return nil, invalid("nonce must be 16 bytes, not %d", len(nonce))
	}
	if err := checkVersion(h.GetVersion()); err != nil {
		return nil, err
	}
	if n := helloBytes(h); n > helloMax {
		return nil, tooLarge("the worker's names, types and labels total %d bytes; the maximum is %d: split the tasks across several workers", n, helloMax)
	}
	open := &fsmpb.OpenSession{Namespace: ns, Worker: h.GetWorker(), Labels: h.GetLabels(), TtlMs: ttl, Nonce: nonce,
		Slots: h.GetSlots(), Strict: h.GetStrict(), Version: h.GetVersion()}
	return open, fillLanes(open, h)
}

// helloBytes is the text of a greeting. It is in the state of every node, and in each list of workers, for as long as the session lives.
func helloBytes(h *apiv1.Hello) (n int) {
	for _, k := range h.GetKinds() {
		n += len(k.GetName()) + len(k.GetTypes()) + len(k.GetDefaults())
	}
	for name, value := range h.GetLabels() {
		n += len(name) + len(value)
	}
	return n
}

func fillLanes(open *fsmpb.OpenSession, h *apiv1.Hello) error {
	for _, q := range h.GetQueues() {
		if err := checkName("queue", q.GetQueue()); err != nil {
			return err
		}
		if q.GetSlots() == 0 || q.GetSlots() > slotsMax {
			return invalid("queue %q has %d slots; a worker must have 1 to %d per queue", q.GetQueue(), q.GetSlots(), slotsMax)
		}
		open.Queues = append(open.Queues, &fsmpb.QueueSlots{Queue: q.GetQueue(), Slots: q.GetSlots()})
	}
	for _, k := range h.GetKinds() {
		if err := checkName("task", k.GetName()); err != nil {
			return err
		}
		if len(k.GetTypes()) > nameMax {
			return tooLarge("task %q: its type fingerprint is %d bytes; the maximum is %d: use a hash", k.GetName(), len(k.GetTypes()), nameMax)
		}
		open.Kinds = append(open.Kinds, &fsmpb.TaskKind{Name: k.GetName(), Types: k.GetTypes()})
	}
	return nil
}

// pageQuery is what every list is asked by.
type pageQuery interface {
	GetNamespace() string
	GetPageSize() uint32
	GetPageToken() string
}

// pageOf reads how every list begins: of which namespace, how many, and after what. parse reads the token of the
// page before; without one, after is zero.
func pageOf[T any](q pageQuery, parse func(token string) (T, error)) (ns string, size int, after T, err error) {
	if ns, err = namespaceOf(q.GetNamespace()); err != nil {
		return ns, 0, after, err
	}
	if size, err = pageSize(q.GetPageSize()); err != nil {
		return ns, 0, after, err
	}
	if q.GetPageToken() != "" {
		if after, err = parse(q.GetPageToken()); err != nil {
			return ns, 0, after, invalid("invalid page_token: use the token from the previous response")
		}
	}
	return ns, size, after, nil
}

// pageSize is how many a page has; the default for 0.
func pageSize(size uint32) (int, error) {
	switch {
	case size == 0:
		return pageDefault, nil
	case size > pageMax:
		return 0, invalid("page_size is %d; the maximum is %d", size, pageMax)
	}
	return int(size), nil
}
