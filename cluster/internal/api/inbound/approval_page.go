package inbound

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

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const (
	// approvalsMax limits the approval requests that a node handles at once. They need no
	// authentication.
	approvalsMax = 64
	// approvalTimeout is how long a request waits for a leader, and approvalRetry is how often it
	// checks.
	approvalTimeout = 8 * time.Second
	approvalRetry   = 200 * time.Millisecond
)

//go:embed approval_page.html
var approvalHTML string

// approvals serves the page of an approval link: a question with a button for each answer. A GET
// changes nothing, because mail scanners follow links.
type approvals struct {
	cfg    Config
	page   *template.Template
	policy string
	room   chan struct{} // semaphore of capacity approvalsMax
}

// approvalPage is the data of the page's template.
type approvalPage struct {
	Title string
	Link  *fsm.SignalLink // nil: not shown
	Open  bool            // the question can still be answered
	Said  string          // the answer that was given
	Note  string
	Again bool // offer a reload, because the result may change

	status int
}

// NewApprovalHandler returns the handler of approval links. Its route must define the wildcard
// {link}.
func NewApprovalHandler(cfg Config) http.Handler {
	functions := template.FuncMap{
		"number": func(i int) int { return i + 1 },
		"time":   func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2 January 2006, 15:04 UTC") },
	}
	_, style, _ := strings.Cut(approvalHTML, "<style>")
	style, _, _ = strings.Cut(style, "</style>")
	sum := sha256.Sum256([]byte(style))
	return &approvals{
		cfg: cfg, room: make(chan struct{}, approvalsMax),
		page: template.Must(template.New("").Funcs(functions).Parse(approvalHTML)),
		policy: "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) +
			"'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
	}
}

func (a *approvals) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", a.policy)
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "no-referrer") // the URL is the secret
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Robots-Tag", "noindex")
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodPost {
		h.Set("Allow", "GET, HEAD, POST")
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	// The form is read first, so that a stalled request holds no slot.
	answer, ok := uint32(0), true
	if r.Method == http.MethodPost {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(approvalTimeout))
		r.Body = http.MaxBytesReader(w, r.Body, 1<<10)
		n, err := strconv.ParseUint(r.PostFormValue("answer"), 10, 32)
		answer, ok = uint32(n), err == nil && n > 0
	}
	busy := &approvalPage{
		Title: "Please try again in a moment", Note: "The service is temporarily unavailable.", Again: true,
		status: http.StatusServiceUnavailable,
	}
	select {
	case a.room <- struct{}{}:
		defer func() { <-a.room }()
	default:
		a.show(w, busy)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), approvalTimeout)
	defer cancel()
	for {
		switch eng, leads := a.cfg.Node.Leading(); {
		case !ok:
			a.show(w, &approvalPage{
				Title: "Invalid answer", Note: "Go back and choose one of the buttons.", Again: true, status: http.StatusBadRequest,
			})
			return
		case leads && answer > 0 && eng.CheckRunning() != nil: // a rejected answer would count as too late
			a.show(w, busy)
			return
		case leads:
			if page := a.serveLocal(ctx, eng, r.PathValue("link"), answer); page != nil {
				a.show(w, page)
				return
			}
		case r.Header.Get(authz.ForwardedHeader) == "" && a.forward(ctx, w, r, answer):
			return
		}
		select {
		case <-ctx.Done():
		case <-a.cfg.Stopping(r.Context()):
		case <-time.After(approvalRetry):
			continue
		}
		a.show(w, busy)
		return
	}
}

// serveLocal builds the page on the leader, after recording the answer unless it is 0. It returns
// nil if the request must be retried, as after a loss of leadership.
func (a *approvals) serveLocal(ctx context.Context, eng *engine.Engine, name string, answer uint32) *approvalPage {
	over := &approvalPage{
		Title: "This link is no longer valid", Note: "The request has been completed, or the link is incomplete.",
		status: http.StatusNotFound,
	}
	job, secret, _ := strings.Cut(name, ".")
	id, err := convert.ParseJobID(job)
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
	if page := closedQuestionPage(link); page != nil {
		return page
	}
	if answer > 0 {
		err := eng.UseLink(ctx, &fsmpb.UseLink{Job: id[:], Sha256: sum, Answer: answer})
		var no *fsm.Refusal
		switch {
		case err == nil:
			link.Chosen = int(answer)
		case errors.As(err, &no) && no.Code == fsm.CodeInvalid:
			return &approvalPage{
				Title: "Invalid answer", Link: link, Open: true, Note: "Choose one of the buttons.", status: http.StatusBadRequest,
			}
		case errors.As(err, &no):
			if link, err = a.link(id, sum); err != nil {
				return over
			}
			if page := closedQuestionPage(link); page != nil {
				return page
			}
			if link.Chosen == 0 {
				return &approvalPage{
					Title: "An answer is no longer needed", Link: link,
					Note: "Someone else has answered, or the request has timed out.", status: http.StatusConflict,
				}
			}
		default:
			return nil // retrying is safe
		}
	}
	switch title := "A question for " + link.Person; {
	case link.Chosen > 0 && link.Chosen <= len(link.Answers):
		if answer > 0 && int(answer) != link.Chosen {
			return &approvalPage{
				Title: "Already answered", Link: link, Said: link.Answers[link.Chosen-1].Label, status: http.StatusConflict,
			}
		}
		return &approvalPage{Title: "Thank you", Link: link, Said: link.Answers[link.Chosen-1].Label}
	case a.cfg.Now().UnixMilli() >= link.UntilMS:
		return &approvalPage{Title: title, Link: link, Note: "This link has expired.", status: http.StatusGone}
	default:
		return &approvalPage{Title: title, Link: link, Open: true}
	}
}

// closedQuestionPage returns the page of a link whose question is closed, unless the question has this
// link's answer. Otherwise it returns nil.
func closedQuestionPage(link *fsm.SignalLink) *approvalPage {
	page := &approvalPage{Title: "This question is closed", Link: link, status: http.StatusGone}
	switch {
	case link.Question == fsm.QuestionAnswered && link.Chosen == 0:
		page.Note = "It has already been answered through another link, and only that answer counts."
	case link.Question == fsm.QuestionExpired:
		page.Note = "The time to answer it has expired."
	case link.Question == fsm.QuestionGone:
		page.Note = "The workflow no longer waits for this answer. If it asks again, you will get a new link."
	default:
		return nil
	}
	if link.Chosen > 0 {
		page.Said = link.Answers[link.Chosen-1].Label
	}
	return page
}

func (a *approvals) link(id fsm.JobID, sum []byte) (*fsm.SignalLink, error) {
	v := a.cfg.Node.Machine().View()
	defer v.Close()
	return v.Link(id, sum)
}

// forward relays the request to the leader. It returns false if no response was written; retrying
// is then safe.
func (a *approvals) forward(ctx context.Context, w http.ResponseWriter, r *http.Request, answer uint32) bool {
	leader, known := a.cfg.Node.LeaderAPI()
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
	out.Header.Set(authz.ForwardedHeader, "1")
	res, err := a.cfg.Client.Do(out)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	page, err := io.ReadAll(io.LimitReader(res.Body, responseMax))
	if err != nil || res.StatusCode == http.StatusServiceUnavailable {
		return false
	}
	w.WriteHeader(res.StatusCode)
	_, _ = w.Write(page)
	return true
}

func (a *approvals) show(w http.ResponseWriter, p *approvalPage) {
	var out bytes.Buffer
	if err := a.page.Execute(&out, p); err != nil {
		a.cfg.Logger.Error("cannot render the approval page", "error", err)
		p.status = http.StatusInternalServerError
		out.Reset()
	}
	if p.status != 0 {
		w.WriteHeader(p.status)
	}
	_, _ = w.Write(out.Bytes())
}
