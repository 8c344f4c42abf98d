package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func pagesOf(page http.HandlerFunc) http.Handler {
	return New(&testHost{}, Config{PagesPath: "/ui/", Pages: func(apiv1connect.FanfoldHandler) http.Handler { return page }})
}

func TestPages_EndWithTheNodeAndChangesAreMadeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serving, stop := context.WithCancel(t.Context())
		pages := pagesOf(func(_ http.ResponseWriter, r *http.Request) {
			stop()
			synctest.Wait()
			if r.Method == http.MethodGet {
				<-r.Context().Done()
			} else if r.Context().Err() != nil {
				t.Error("a change is given up")
			}
		})
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			pages.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(WhileServing(serving), method, "/ui/x", nil))
		}
	})
}

func TestPages_APanicBreaksTheConnectionQuietly(t *testing.T) {
	defer func() {
		if p := recover(); p != http.ErrAbortHandler {
			t.Errorf("%v", p)
		}
	}()
	pagesOf(func(http.ResponseWriter, *http.Request) { panic(pebble.ErrClosed) }).ServeHTTP(httptest.NewRecorder(),
		httptest.NewRequest(http.MethodGet, "/ui/x", nil))
}
