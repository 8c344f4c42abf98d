package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func counting(t *testing.T) (*httptest.Server, *atomic.Int64) {
	calls := new(atomic.Int64)
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	t.Cleanup(s.Close)
	return s, calls
}

func getWith(c *http.Client) *sdk.Task[string, int] {
	return sdk.NewTask("get", func(_ context.Context, url string) (int, error) {
		r, err := c.Get(url)
		if err != nil {
			return 0, err
		}
		return r.StatusCode, r.Body.Close()
	})
}

func TestRun_WorksWithTheDefaultHTTPClient(t *testing.T) {
	s, calls := counting(t)
	get := getWith(http.DefaultClient)
	_, _ = get.Func()(t.Context(), s.URL)
	if sdktest.Run(t, get, s.URL, sdktest.LoseLease(get, 1)); calls.Load() != 3 {
		t.Errorf("%d calls", calls.Load())
	}
}

func TestRealTime_HasTheOptionsOfVirtualTime(t *testing.T) {
	s, calls := counting(t)
	get := getWith(s.Client())
	// The default backoff of ten attempts takes hours.
	sdktest.Run(t, get, s.URL, sdktest.RealTime(), sdktest.FailFirst(get, 10, errors.New("down")), sdktest.LoseLease(get, 11))
	if calls.Load() != 2 {
		t.Errorf("%d calls", calls.Load())
	}
	for most, want := range map[int64]string{1: "get:crash", 2: ""} {
		found := sdktest.TryExplore(t, get, s.URL, func() sdktest.Scenario[int] {
			calls.Store(0)
			return sdktest.Scenario[int]{Check: func(int, error) error {
				if calls.Load() > most {
					return fmt.Errorf("%d calls", calls.Load())
				}
				return nil
			}}
		}, sdktest.RealTime())
		if (found == nil) != (want == "") || (found != nil && found.Schedule != want) {
			t.Errorf("with at most %d calls: %v", most, found)
		}
	}
}

func dereference(_ context.Context, p *int) (int, error) { return *p, nil }
