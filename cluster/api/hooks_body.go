package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"mime"
	"net/http"
	"runtime/debug"
	"unicode/utf8"
)

// drainMax is how much of a body that is too large is read and thrown away. A sender that still writes when the connection
// closes never reads why.
const drainMax = 64 << 20

// largeBody is the size above which only a few bodies are in memory at once. Anyone can send them,
// because the signature can only be checked afterwards.
const largeBody = 1 << 20

// largeBodies is how many: one for each 256 MiB of the Go memory limit, from 1 to 8.
func largeBodies() int { return int(min(max(debug.SetMemoryLimit(-1)>>28, 1), 8)) }

// payloadOf is the JSON document of a verified body. A source that sends anything else is told so by its first message,
// wanted or not: a ping that is answered 200 says that the others will be taken.
func payloadOf(h http.Header, body []byte) ([]byte, error) {
	body = bytes.TrimPrefix(body, []byte("\xef\xbb\xbf"))
	kind, _, _ := mime.ParseMediaType(h.Get("Content-Type"))
	switch {
	case json.Valid(body) && utf8.Valid(body):
		return body, nil
	case len(bytes.TrimSpace(body)) == 0:
		return nil, invalid("the body is empty; expected JSON")
	case kind == "application/x-www-form-urlencoded", bytes.HasPrefix(body, []byte("payload=")):
		return nil, invalid("the body is form-encoded, not JSON: set the webhook's content type to application/json")
	case !utf8.Valid(body):
		at := 0
		for r, n := utf8.DecodeRune(body); r != utf8.RuneError || n > 1; r, n = utf8.DecodeRune(body[at:]) {
			at += n
		}
		return nil, invalid("the body is not UTF-8 at byte %d: configure the sender to use JSON in UTF-8", at)
	}
	var wrong *json.SyntaxError
	if err := json.Unmarshal(body, new(json.RawMessage)); !errors.As(err, &wrong) {
		return nil, invalid("the body is not JSON: configure the sender to use application/json")
	}
	before := body[:max(0, min(int(wrong.Offset)-1, len(body)))]
	return nil, invalid("the body is not JSON at line %d, column %d: %v", 1+bytes.Count(before, []byte("\n")),
		1+utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]), wrong)
}
