package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// codeUnauthenticated: the node does not know who calls.
const codeUnauthenticated = "UNAUTHENTICATED"

// Caller is who makes a call, as far as it has shown.
type Caller struct {
	certs.Identity        // of the certificate of its connection; zero: it has shown none
	Wrong          string // why that certificate does not count
}

type callerKey struct{}

// Connected gives the calls of a connection their caller.
func Connected(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// whoCalls is the one place that knows who makes a call.
func whoCalls(r *http.Request) Caller {
	c, _ := r.Context().Value(callerKey{}).(Caller)
	return c
}

// Guard lets in only who has shown a certificate. Probes need none, and neither do the senders of webhooks, who sign what they send, or people who
// answer by a link, which is as good as one.
func Guard(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := whoCalls(r)
		if caller.Role != "" || openToAll(r) {
			next.ServeHTTP(w, r)
			return
		}
		why := "client certificate required: set --tls or FANFOLD_TLS to a certificate directory, which `fanfold tls " +
			"add` creates"
		if caller.Wrong != "" {
			why = "client certificate rejected: " + caller.Wrong
		}
		refuseCall(errors, w, r, codeUnauthenticated, why)
	})
}

func openToAll(r *http.Request) bool {
	return r.URL.Path == "/livez" || r.URL.Path == "/readyz" || isHealthCheck(r.URL.Path) || strings.HasPrefix(r.URL.Path, wire.AnswerPath) || r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/hooks/")
}

// PlainRefused answers calls without TLS at a port that speaks it.
func PlainRefused() http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refuseCall(errors, w, r, codeUnauthenticated,
			"this port requires TLS: use https://, and set --tls or FANFOLD_TLS to a certificate directory")
	})
}

func refuseCall(errors *connect.ErrorWriter, w http.ResponseWriter, r *http.Request, code, why string) {
	// A stream's request does not end before it is answered, and net/http would wait for that.
	control := http.NewResponseController(w)
	_, _ = control.EnableFullDuplex(), control.SetReadDeadline(time.Now().Add(time.Second))
	if r.ProtoMajor == 1 { // one of HTTP/2 has other calls, which would fail with this one
		w.Header().Set("Connection", "close")
	}
	if strings.HasPrefix(r.URL.Path, "/"+apiv1connect.FanfoldName+"/") && errors.IsSupported(r) {
		_ = errors.Write(w, r, wireError(&apiv1.ErrorInfo{Code: code, Message: why}))
		return
	}
	status := http.StatusUnauthorized
	if code == codeForbidden {
		status = http.StatusForbidden
	}
	if strings.HasPrefix(r.URL.Path, httpapi.Path) {
		httpapi.WriteError(w, &apiv1.ErrorInfo{Code: code, Message: why})
		return
	}
	http.Error(w, why, status)
}
