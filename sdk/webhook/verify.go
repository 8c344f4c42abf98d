package webhook

import (
	"bytes"
	"crypto/hmac"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Errors returned by [Verify].
var (
	// ErrIncomplete means that a header or field is missing or malformed.
	ErrIncomplete = errors.New("webhook: incomplete")
	// ErrSignature means that no signature matches a known secret.
	ErrSignature = errors.New("webhook: wrong signature")
	// ErrTime means that the timestamp is further in the past or future than the tolerance allows.
	ErrTime = errors.New("webhook: timestamp outside the tolerance")
)

// Message is the metadata of a verified message.
type Message struct {
	// ID is the sender's ID for the message. It is the same when the message is resent.
	ID string
	// Event is the event type, or "" if there is none. GitHub sends it in a header; the other
	// schemes use the body's "type" field.
	Event string
}

// Verify checks that a message is signed with one of secrets and that its signed timestamp is
// within tolerance of now. GitHub sends no timestamp, so anyone who has seen one of its messages
// can replay it.
func Verify(scheme string, h http.Header, body []byte, secrets [][]byte, now time.Time, tolerance time.Duration) (Message, error) {
	switch scheme {
	case Standard:
		return verifyStandard(h, body, secrets, now, tolerance)
	case GitHub:
		return verifyGitHub(h, body, secrets)
	case Stripe:
		return verifyStripe(h, body, secrets, now, tolerance)
	}
	return Message{}, fmt.Errorf("webhook: unknown scheme %q", scheme)
}

func verifyStandard(h http.Header, body []byte, secrets [][]byte, now time.Time, tolerance time.Duration) (Message, error) {
	id, stamp, signatures := h.Get(HeaderID), h.Get(HeaderTimestamp), h.Get(HeaderSignature)
	if id == "" && stamp == "" && signatures == "" { // Svix uses the same scheme with its own headers
		id, stamp, signatures = h.Get("Svix-Id"), h.Get("Svix-Timestamp"), h.Get("Svix-Signature")
	}
	if id == "" || stamp == "" || signatures == "" {
		return Message{}, fmt.Errorf("%w: the headers webhook-id, webhook-timestamp and webhook-signature "+
			"(or their svix- equivalents) are required", ErrIncomplete)
	}
	var sums [][]byte
	for s := range strings.SplitSeq(signatures, " ") {
		if text, ok := strings.CutPrefix(s, "v1,"); ok {
			if b, err := base64.StdEncoding.DecodeString(text); err == nil {
				sums = append(sums, b)
			}
		}
	}
	if !signed(secrets, sums, func(s []byte) []byte { return standardSum(s, id, stamp, body) }) {
		return Message{}, ErrSignature
	}
	if err := checkTimestamp(stamp, now, tolerance); err != nil {
		return Message{}, err
	}
	_, event := fields(body)
	return Message{ID: id, Event: event}, nil
}

func verifyGitHub(h http.Header, body []byte, secrets [][]byte) (Message, error) {
	m := Message{ID: h.Get("X-GitHub-Delivery"), Event: h.Get("X-GitHub-Event")}
	text, ok := strings.CutPrefix(h.Get("X-Hub-Signature-256"), "sha256=")
	if m.ID == "" || !ok {
		return Message{}, fmt.Errorf("%w: the headers X-GitHub-Delivery and X-Hub-Signature-256 are required: "+
			"configure a secret for the webhook", ErrIncomplete)
	}
	b, _ := hex.DecodeString(text)
	if !signed(secrets, [][]byte{b}, func(s []byte) []byte { return sum(s, body) }) {
		return Message{}, ErrSignature
	}
	return m, nil
}

func verifyStripe(h http.Header, body []byte, secrets [][]byte, now time.Time, tolerance time.Duration) (Message, error) {
	var stamp string
	var sums [][]byte
	for part := range strings.SplitSeq(h.Get("Stripe-Signature"), ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		switch key {
		case "t":
			stamp = value
		case "v1":
			if b, err := hex.DecodeString(value); err == nil {
				sums = append(sums, b)
			}
		}
	}
	if stamp == "" || len(sums) == 0 {
		return Message{}, fmt.Errorf("%w: the header Stripe-Signature, with t and v1, is required", ErrIncomplete)
	}
	if !signed(secrets, sums, func(s []byte) []byte { return sum(s, []byte(stamp+"."), body) }) {
		return Message{}, ErrSignature
	}
	if err := checkTimestamp(stamp, now, tolerance); err != nil {
		return Message{}, err
	}
	id, event := fields(body)
	if id == "" {
		return Message{}, fmt.Errorf("%w: the body has no id", ErrIncomplete)
	}
	return Message{ID: id, Event: event}, nil
}

// signed reports whether any of sums is the signature for one of secrets. It compares in constant
// time.
func signed(secrets, sums [][]byte, want func(secret []byte) []byte) bool {
	for _, s := range secrets {
		w := want(s)
		for _, got := range sums {
			if hmac.Equal(w, got) {
				return true
			}
		}
	}
	return false
}

func checkTimestamp(stamp string, now time.Time, tolerance time.Duration) error {
	seconds, err := strconv.ParseInt(stamp, 10, 64)
	if err != nil || seconds < 0 || seconds > 1<<40 {
		return fmt.Errorf("%w: the timestamp is not a number of seconds", ErrIncomplete)
	}
	if off := now.Sub(time.Unix(seconds, 0)); off > tolerance || off < -tolerance {
		return fmt.Errorf("%w: the timestamp is off by %v, and the tolerance is %v: check the sender's clock", ErrTime, off.Round(time.Second), tolerance)
	}
	return nil
}

// fields returns the "id" and "type" strings of a JSON body, or "" for a missing one. An exact name
// takes precedence over one in another case, because a body may also have an unrelated "Type".
func fields(body []byte) (id, event string) {
	body = bytes.TrimPrefix(body, []byte("\xef\xbb\xbf")) // some senders add a byte order mark
	d := json.NewDecoder(bytes.NewReader(body))
	if t, _ := d.Token(); t != json.Delim('{') || !json.Valid(body) {
		return "", ""
	}
	var ids, events field
	for d.More() {
		key, _ := d.Token()
		name, _ := key.(string)
		if !ids.read(d, name, "id") && !events.read(d, name, "type") {
			_ = d.Decode(&skipped{}) // the body is valid
		}
	}
	return ids.text, events.text
}

// field is a string field that is searched for in a body.
type field struct {
	text  string
	exact bool // the name matched in case too
}

// read consumes the next value if name matches want, and reports whether it did.
func (f *field) read(d *json.Decoder, name, want string) bool {
	exact := name == want
	if !strings.EqualFold(name, want) || (f.exact && !exact) {
		return false
	}
	var value any
	_ = d.Decode(&value)
	f.text, _ = value.(string)
	f.exact = exact
	return true
}

// skipped discards a JSON value.
type skipped struct{}

func (*skipped) UnmarshalJSON([]byte) error { return nil }
