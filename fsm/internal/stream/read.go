package stream

import (
	"bytes"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// pageBytes is the size of the examined events after which a page ends.
const pageBytes = 256 << 10

// Query selects events of a job. See apiv1.ReadStreamRequest.
type Query struct {
	Name   string
	Cursor string
	Tail   bool
}

// Page is the answer to a Query. See apiv1.ReadStreamResponse.
type Page struct {
	Events  []Event
	Cursor  string
	More    bool
	End     string
	Partial bool
}

// Event has either Values or Withdrawn. See apiv1.StreamEvent.
type Event struct {
	ID        uint64
	Cursor    string
	Name      string
	Values    []byte
	Withdrawn []uint64
	Source    string
}

// Read returns a page of a job's events, without the batches that are withdrawn by now.
func Read(disk job.Committed, id record.JobID, q Query) (p Page, err error) {
	defer record.Catch(&err)
	_, state, err := disk.JobHead(id)
	if err != nil {
		return p, err
	}
	r := reader{job.DecodeStreamHeader(disk.Get(job.KeyStreamHeader(id))), disk, id}
	n, err := r.start(q)
	if err != nil {
		return p, err
	}
	p.Cursor = q.Cursor
	p.Partial = q.Cursor == "" && n > 0
	size := 0
	disk.Scan(keyEvent(id, n+1), keyEvent(id, r.Last+1), func(_, b []byte) bool {
		n++
		e := decodeEvent(b)
		p.Cursor = r.cursor(n, e.timeMS)
		selected := q.Name == "" || q.Name == e.name
		if selected && e.name != "" {
			p.Events = append(p.Events, Event{n, p.Cursor, e.name, bytes.Clone(e.values), e.withdrawn, e.source()})
		}
		size += EventBytes + len(b)
		return size < pageBytes
	})
	p.More = n < r.Last
	if !p.More && state.Ended() {
		p.End = state.String()
	}
	return p, nil
}

func (e *event) source() string {
	if !e.isBatch() {
		return ""
	}
	return hex.EncodeToString([]byte(e.path + pathOf(e.entry)))
}

type reader struct {
	job.StreamHeader
	disk job.Committed
	id   record.JobID
}

// cursor returns the cursor of an event. Its number alone would not do: after a restore, or in a new
// job with the same ID, that number belongs to another event.
func (r reader) cursor(n uint64, timeMS int64) string {
	check := uint64(timeMS) ^ uint64(record.BigEndian.Uint32(r.id[12:]))
	return strconv.FormatUint(n, 10) + "-" + strconv.FormatUint(check, 36)
}

// start returns the number of the event after which a page begins.
func (r reader) start(q Query) (uint64, error) {
	switch {
	case q.Cursor != "":
		return r.find(q.Cursor)
	case q.Tail:
		return r.lastPage(), nil
	}
	return r.Expired, nil
}

func (r reader) lastPage() uint64 {
	size := 0
	for n := r.Last; n > r.Expired; n-- {
		size += EventBytes + len(r.disk.MustGet(keyEvent(r.id, n)))
		if size > pageBytes && n < r.Last {
			return n
		}
	}
	return r.Expired
}

func (r reader) find(cursor string) (uint64, error) {
	number, _, ok := strings.Cut(cursor, "-")
	n, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil {
		return 0, refusal.New(refusal.CodeInvalid, "invalid cursor: pass that of an event, or none")
	}
	why := "it belongs to another job, or to events that a restore has lost"
	switch {
	case n < r.Expired:
		why = "values of earlier runs that follow it were deleted"
	case n <= r.Last && cursor == r.cursor(n, r.timeOf(n)):
		return n, nil
	}
	expired := refusal.New(refusal.CodeConflict, "the cursor has expired, because %s: read again without one", why)
	expired.Subcode = subcode.CursorExpired
	return 0, expired
}

func (r reader) timeOf(n uint64) int64 {
	if n == r.Expired {
		return r.ExpiredMS
	}
	return decodeEvent(r.disk.MustGet(keyEvent(r.id, n))).timeMS
}
