//go:build full && unix

package conformance

import (
	"context"
	"crypto/sha256"
	"net/http"
	"strings"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// startInHost starts a worker in a process that has other work, and that listens for no errors.
// There, a worker that has stopped would go unnoticed.
func (w *world) startInHost() *process {
	w.env["CONFORMANCE_LINGER"] = "1"
	return w.start("worker", w.command("worker"), !w.driver.has(background))
}

// A worker that starts while its proxy has no route recovers, or returns an error.
func proxyAtStartup(w *world) {
	var requests atomic.Int64
	w.useProxy(proxyFaults{status: http.StatusNotFound, rejects: func(string) bool { return requests.Add(1) <= 3 }})
	worker := w.startInHost()
	j := w.act(action{Do: "info"})
	w.eventually("the worker works or exits", func() bool { return len(j.events()) > 0 || worker.hasExited() })
	if len(j.events()) > 0 {
		return
	}
	if w.driver.has(background) {
		w.Error("the worker has ended its host")
	}
	worker.wantExit(1)
}

// A worker whose token is rejected returns the error. If it cannot, it logs it and keeps trying.
func rejection(w *world) {
	const secret = "ff_not_created_yet"
	w.startSecureNode()
	w.env["FANFOLD_TOKEN"] = secret
	worker := w.startInHost()
	if !w.driver.has(background) {
		worker.wantExit(1)
		return
	}
	w.eventually("the worker has logged the error", func() bool { return strings.Contains(tail(worker.log), "token") })
	w.must(w.api.Call(w.limited(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		sum := sha256.Sum256([]byte(secret))
		token := &apiv1.CreateTokenRequest{Name: "late", Role: "work", Sha256: sum[:]}
		_, err := api.CreateToken(ctx, token)
		return err
	}))
	w.wantWorking()
}
