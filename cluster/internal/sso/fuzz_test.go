package sso

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// A cookie is accepted only if it was signed with this key, under this name, and has not expired.
func FuzzTake(f *testing.F) {
	now := func() time.Time { return time.Unix(1_800_000_000, 0) }
	ours := newCookieSigner("secret", true, now)
	cookie := func(s cookieSigner, name, who string, lasts time.Duration) string {
		w := httptest.NewRecorder()
		setCookie(s, w, name, who, lasts)
		return w.Result().Cookies()[0].Value
	}
	good := cookie(ours, "session", "ann", time.Hour)
	testrun.FuzzBatch{Seeds: testrun.FuzzSeeds(
		"session="+good, "theme=dark; session="+good+"; a=b",
		"session="+cookie(ours, "session", "too late", -time.Second),
		"session="+cookie(ours, "other", "of another name", time.Hour),
		"session="+cookie(newCookieSigner("other", true, now), "session", "of another secret", time.Hour),
	)}.Fuzz(f, func(t *testing.T, header []byte) {
		r := &http.Request{Header: http.Header{"Cookie": {string(header)}}}
		sent, err := r.Cookie("session")
		if who, ok := readCookie[string](ours, r, "session"); ok != (err == nil && sent.Value == good) || (ok && who != "ann") {
			t.Fatalf("%q, %t", who, ok)
		}
	})
}
