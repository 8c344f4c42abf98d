package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"errors"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/signals"
)

const (
	// answersMax bounds the requests of strangers for such pages that a node works on at once.
	answersMax = 64
	// answerTimeout is how long one waits for a leader, and answerPause how often it is looked for.
	answerTimeout = 8 * time.Second
	answerPause   = 200 * time.Millisecond
)

//go:embed answer.html
var answerHTML string

// answers serves the page of a link: a question with a button for each answer. To look changes nothing, because programs that read mail follow links.
type answers struct {
	s      *server
	page   *template.Template
	policy string
	room   chan struct{} // capacity answersMax
}

// answerPage is what such a page shows.
type answerPage struct {
	Title string
	Link  *signals.Link // nil: not shown
	Open  bool          // it can be answered
	Said  string        // the answer that was given
	Note  string
	Again bool // it may be another page in a moment

	status int
}

func newAnswers(s *server) http.Handler {
	functions := template.FuncMap{
		"number": func(i int) int { return i + 1 },
		"time":   func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2 January 2006, 15:04 UTC") },
	}
	_, style, _ := strings.Cut(answerHTML, "<style>")
	style, _, _ = strings.Cut(style, "</style>")
	sum := sha256.Sum256([]byte(style))
	return &answers{
		s: s, room: make(chan struct{}, answersMax), page: template.Must(template.New("").Funcs(functions).Parse(answerHTML)),
		policy: "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
	}
}

func (a *answers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", a.policy)
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "no-referrer") // the address is the secret
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Robots-Tag", "noindex")
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodPost {
		h.Set("Allow", "GET, HEAD, POST")
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	busy := &answerPage{Title: "Please try again in a moment", Note: "The service is temporarily unavailable.", Again: true, status: http.StatusServiceUnavailable}
	select {
	case a.room <- struct{}{}:
		defer func() { <-a.room }()
	default:
		a.show(w, busy)
		return
	}
	answer, ok := uint32(0), true
	if r.Method == http.MethodPost {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(answerTimeout))
		r.Body = http.MaxBytesReader(w, r.Body, 1<<10)
		n, err := strconv.ParseUint(r.PostFormValue("answer"), 10, 32)
		answer, ok = uint32(n), err == nil && n > 0
	}
	ctx, cancel := context.WithTimeout(r.Context(), answerTimeout)
	defer cancel()
	for {
		switch eng, leads := a.s.h.Leading(); {
		case !ok:
			a.show(w, &answerPage{Title: "Invalid answer", Note: "Go back and choose one of the buttons.", Again: true, status: http.StatusBadRequest})
			return
		case leads:
			if page := a.look(ctx, eng, r.PathValue("link"), answer); page != nil {
				a.show(w, page)
				return
			}
		case r.Header.Get(forwardedHeader) == "" && a.forward(ctx, w, r, answer):
			return
		}
		select {
		case <-ctx.Done():
		case <-servingOf(r.Context()):
		case <-time.After(answerPause):
			continue
		}
		a.show(w, busy)
		return
	}
}

// look answers by this node, which leads; nil: not any more. answer 0: nobody has pressed a button.
func (a *answers) look(ctx context.Context, eng *engine.Engine, name string, answer uint32) *answerPage {
	over := &answerPage{Title: "This link is no longer valid", Note: "The request has been completed, or the link is incomplete.", status: http.StatusNotFound}
	job, secret, _ := strings.Cut(name, ".")
	id, err := jobIDOf(job)
	if err != nil {
		return over
	}
	all := sha256.Sum256([]byte(secret))
	sum := all[:]
	link, err := a.link(id, sum)
	if errors.Is(err, fsm.ErrNotFound) {
		return over
	} else if err != nil {
		return nil
	}
	if answer > 0 {
		err := eng.UseLink(ctx, &fsmpb.UseLink{Job: id[:], Sha256: sum, Answer: answer})
		var no *fsm.Refusal
		switch {
		case err == nil:
			link.Chosen = int(answer)
		case errors.As(err, &no) && no.Code == fsm.CodeInvalid:
			return &answerPage{Title: "Invalid answer", Link: link, Open: true, Note: "Choose one of the buttons.", status: http.StatusBadRequest}
		case errors.As(err, &no):
			if link, err = a.link(id, sum); err != nil {
				return over
			}
			if link.Chosen == 0 {
				return &answerPage{Title: "An answer is no longer needed", Link: link, Note: "Someone else has answered, or the request has timed out.", status: http.StatusConflict}
			}
		default:
			return nil // to try again is safe
		}
	}
	switch title := "A question for " + link.Person; {
	case link.Chosen > 0 && link.Chosen <= len(link.Answers):
		if answer > 0 && int(answer) != link.Chosen {
			return &answerPage{Title: "Already answered", Link: link, Said: link.Answers[link.Chosen-1].Label, status: http.StatusConflict}
		}
		return &answerPage{Title: "Thank you", Link: link, Said: link.Answers[link.Chosen-1].Label}
	case a.s.cfg.Now().UnixMilli() >= link.UntilMS:
		return &answerPage{Title: title, Link: link, Note: "This link has expired.", status: http.StatusGone}
	default:
		return &answerPage{Title: title, Link: link, Open: true}
	}
}

func (a *answers) link(id fsm.JobID, sum []byte) (*signals.Link, error) {
	v := a.s.h.Machine().View()
	defer v.Close()
	return v.Link(id, sum)
}

// forward has the leader answer. false: it did not, and to try again is safe.
func (a *answers) forward(ctx context.Context, w http.ResponseWriter, r *http.Request, answer uint32) bool {
	leader, known := a.s.h.LeaderAPI()
	if !known {
		return false
	}
	var form io.Reader
	if answer > 0 {
		form = strings.NewReader(url.Values{"answer": {strconv.FormatUint(uint64(answer), 10)}}.Encode())
	}
	out, err := http.NewRequestWithContext(ctx, r.Method, "http://"+leader+r.URL.EscapedPath(), form)
	if err != nil {
		return false
	}
	out.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	out.Header.Set(forwardedHeader, "1")
	res, err := a.s.peers.http.Do(out)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	page, err := io.ReadAll(io.LimitReader(res.Body, answerMax))
	if err != nil || res.StatusCode == http.StatusServiceUnavailable {
		return false
	}
	w.WriteHeader(res.StatusCode)
	_, _ = w.Write(page)
	return true
}

func (a *answers) show(w http.ResponseWriter, p *answerPage) {
	var out bytes.Buffer
	if err := a.page.Execute(&out, p); err != nil {
		a.s.logger.Error("cannot render the approval page", "error", err)
		p.status = http.StatusInternalServerError
		out.Reset()
	}
	if p.status != 0 {
		w.WriteHeader(p.status)
	}
	_, _ = w.Write(out.Bytes())
}
