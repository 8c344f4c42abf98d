package api

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

type countingSender struct{ sent atomic.Int64 }

func (s *countingSender) Send(*struct{}) error {
	s.sent.Add(1)
	return nil
}

func TestKeepAlives_AreSentWhileTheHandlerIsBlocked(t *testing.T) {
	for asked, want := range map[string]int64{"": 0, "1": 5} {
		synctest.Test(t, func(t *testing.T) {
			r := &http.Request{Header: http.Header{wire.KeepAliveHeader: {asked}}}
			stream := new(countingSender)
			_, stop := withKeepAlives(context.WithValue(t.Context(), connectionKey{}, &connection{r: r}), stream)
			time.Sleep(5500 * time.Millisecond)
			stop()
			time.Sleep(time.Minute)
			if got := stream.sent.Load(); got != want {
				t.Errorf("with the header %q, got %d keep-alives, want %d", asked, got, want)
			}
		})
	}
}
