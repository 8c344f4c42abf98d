package s3

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestExport_OfRowsThatTheLayoutRejectsSendsNoChange(t *testing.T) {
	type ambiguous struct {
		A int `parquet:"x"`
		B int `parquet:"x"`
	}
	rows := data.Map("ambiguous", func(_ context.Context, n int, emit func(ambiguous)) error {
		for range n {
			emit(ambiguous{})
		}
		return nil
	})
	t.Setenv(data.AddressVariable, t.TempDir())
	behind(t, func(_ *fake, _ http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			t.Errorf("got %s %s, want only reads", r.Method, r.URL)
		}
		return false
	})
	for _, n := range []int{0, 1} {
		table := sdktest.Run(t, rows, data.List(n))
		_, err := table.Write(t.Context(), "s3://bucket/out", parquet.Layout)
		if want := "two columns are named x"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%d rows: got the error %v, want %q", n, err, want)
		}
	}
}
