package signals

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/fanfold/fanfold/fsm/record"
)

// bufferedSignal is a signal that no step has received yet.
type bufferedSignal struct {
	name  string
	value []byte
	by    string
	key   string
	link  string // if it was sent through an approval link: the link's creator
	at    int64  // when it was sent, in wall time
	until int64  // if it is for a subject: when it expires, in elapsed time
	// rendered marks a signal that a step had received and that was put back. In that case value is
	// the step's whole result.
	rendered bool
}

func (l *bufferedSignal) encode() []byte {
	e := record.NewEncoder(len(l.name) + len(l.value) + len(l.by) + len(l.key) + 32)
	e.Str(l.name)
	e.Bytes(l.value)
	e.Str(l.by)
	e.Str(l.key)
	e.Str(l.link)
	e.Int(l.at)
	e.Int(l.until)
	if l.rendered {
		e.Bool(true)
	}
	return e
}

func decodeSignal(b []byte) *bufferedSignal {
	d := record.NewDecoder("signal", b)
	l := &bufferedSignal{name: d.Str(), value: d.Bytes(), by: d.Str(), key: d.Str(), link: d.Str(), at: d.Int(), until: d.Int()}
	l.rendered = len(d.B) > 0 && d.Bool()
	d.End()
	return l
}

// received is the JSON result of a step that waited for a signal. Its encoding is the same on every
// replica, because encoding/json writes fields in declaration order.
type received struct {
	Value    json.RawMessage `json:"value,omitempty"`
	By       string          `json:"by,omitempty"`
	Key      string          `json:"key,omitempty"`
	Link     string          `json:"link,omitempty"`
	At       string          `json:"at"`
	TimedOut bool            `json:"timed_out,omitempty"`
}

func (r *received) doc(atMS int64) []byte {
	r.At = time.UnixMilli(atMS).UTC().Format("2006-01-02T15:04:05.000Z07:00")
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	record.Must(enc.Encode(r))
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

func (l *bufferedSignal) doc() []byte {
	if l.rendered {
		return l.value
	}
	r := received{Value: l.value, By: l.by, Key: l.key, Link: l.link}
	return r.doc(l.at)
}
