package main

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"embed"
	"errors"
	"fmt"
	"log"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/embedded"
)

//go:embed index.html
var files embed.FS

const (
	anyUser       = ""
	maxFormBytes  = 1 << 20
	maxTitleBytes = 200
)

// routes returns the service's handler. Its streams end with ctx.
func (s *service) routes(ctx context.Context, node *embedded.Node) http.Handler {
	sameOrigin := http.NewCrossOriginProtection()
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", s.login(anyUser, http.FileServerFS(files)))
	mux.Handle("POST /articles", s.login(anyUser, sameOrigin.Handler(submit(node.Client()))))
	mux.Handle("GET /articles/{id}/progress", s.login(anyUser, progress(ctx, node.Client())))
	mux.Handle("/fanfold/", s.login(editor, node.Dashboard()))
	mux.Handle("/fanfold/answer/", node.ApprovalLinks())
	return mux
}

// login admits one user, or anyUser. It stands in for your application's own.
func (s *service) login(only string, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		name, password, ok := r.BasicAuth()
		matches := func(entry string) bool {
			return subtle.ConstantTimeCompare([]byte(entry), []byte(name+":"+password)) == 1
		}
		if !ok || !slices.ContainsFunc(strings.Split(s.users, ","), matches) || (only != anyUser && name != only) {
			w.Header().Set("WWW-Authenticate", `Basic realm="articles"`)
			http.Error(w, "Please log in.", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// user returns the name that login has checked.
func user(r *http.Request) string {
	name, _, _ := r.BasicAuth()
	return name
}

func submit(client *sdk.Client) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		article := Article{Author: user(r), Title: r.PostFormValue("title"), Text: r.PostFormValue("text")}
		hasControl := strings.ContainsFunc(article.Title, unicode.IsControl) // a link would reject it
		if article.Title == "" || len(article.Title) > maxTitleBytes || hasControl {
			http.Error(w, "An article needs a title of one short line, and may have 1 MB.", http.StatusBadRequest)
			return
		}
		key := fmt.Sprintf("article/%x", sha256.Sum256(fmt.Appendf(nil, "%q", article)))
		job, err := Review.Submit(r.Context(), client, article, sdk.JobKey(key))
		if err != nil {
			log.Print(err)
			http.Error(w, "The article may not have been submitted. Send it again.", http.StatusServiceUnavailable)
			return
		}
		http.Redirect(w, r, "/?article="+job.ID(), http.StatusSeeOther)
	}
}

// progress streams an article's status to its author, as server-sent events.
func progress(serving context.Context, client *sdk.Client) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(serving, cancel)() // an open page must not hold up a deploy
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("X-Accel-Buffering", "no") // otherwise nginx holds the events back
		id := r.PathValue("id")
		isAuthor := false
		for seen, err := range Progress.Follow(ctx, client, id) {
			if err != nil && !errors.Is(err, sdk.ErrNotFound) && !errors.Is(err, sdk.ErrInvalid) {
				return // the page reconnects, and gets the current value
			}
			isAuthor = seen.Value.Author == user(r)
			if !isAuthor {
				break
			}
			fmt.Fprintf(w, "data: %s\n\n", seen.Value.Text)
			_ = http.NewResponseController(w).Flush()
		}
		if !isAuthor {
			http.NotFound(w, r)
			return
		}
		_, err := Review.Attach(client, id).Await(ctx) // Follow ends without an error if the job fails
		if _, failed := errors.AsType[*sdk.JobError](err); failed {
			fmt.Fprint(w, "data: The review was stopped. Please ask the editor.\n\n")
		} else if err != nil {
			return
		}
		fmt.Fprint(w, "event: end\ndata:\n\n")
	}
}
