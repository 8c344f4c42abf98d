package dashboard

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

const (
	minRefreshDelay = time.Second
	maxRefreshDelay = 5 * time.Second
	// maxLiveStreams limits the pages that are updated live. Further pages say that they are not.
	maxLiveStreams = 200
	// streamLifetime is how long a stream lasts. The browser then opens another, which avoids the
	// timeouts of proxies.
	streamLifetime = 10 * time.Minute
	// heartbeat tells a page that it is still current. Writing it detects a client that has left.
	heartbeat = "event: unchanged\ndata:\n\n"
)

// stream sends a page's content as a server-sent event whenever it changes. With live=once it ends
// after the first, so that a page can poll through a proxy that buffers responses.
func (d *dashboard) stream(w http.ResponseWriter, r *http.Request, name string, p page) {
	select {
	case d.live <- struct{}{}:
		defer func() { <-d.live }()
	default:
		http.Error(w, "too many pages are open", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // otherwise nginx buffers the stream
	flush := http.NewResponseController(w)
	end := time.After(streamLifetime)
	state, last := new(pageState), []byte(nil)
	for {
		var out bytes.Buffer
		state.changed = nil
		d.render(&out, "main", d.load(r, name, p, state))
		if state.rendered != nil {
			state.rendered()
		}
		if !bytes.Equal(out.Bytes(), last) {
			last = out.Bytes()
			text, err := json.Marshal(string(last)) // escapes newlines
			if err != nil {
				return
			}
			if _, err := fmt.Fprintf(w, "data: %s\n\n", text); err != nil {
				return
			}
		} else if _, err := fmt.Fprint(w, heartbeat); err != nil {
			return
		}
		if c := state.changed; c != nil && (c.Fresh || len(c.Runs) > 0) {
			text, err := json.Marshal(c)
			if err != nil {
				return
			}
			if _, err := fmt.Fprintf(w, "event: cells\ndata: %s\n\n", text); err != nil {
				return
			}
		}
		if flush.Flush() != nil || r.URL.Query().Get("live") == "once" {
			return
		}
		select {
		case <-time.After(max(minRefreshDelay, min(state.delay, maxRefreshDelay))):
		case <-end:
			return
		case <-r.Context().Done():
			return
		}
	}
}
