package s3

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// behind returns a store whose requests pass through intercept, which reports if it has answered.
func behind(t *testing.T, intercept func(*fake, http.ResponseWriter, *http.Request) bool) (*store, *fake) {
	f := &fake{objects: map[string][]byte{}, uploads: map[string]map[int][]byte{}, page: 1000}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !intercept(f, w, r) {
			f.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return connect(t, server.URL), f
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
	return true
}

func TestStore_ASignInPageIsNoSuccess(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"redirect": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) },
		"page":     func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!DOCTYPE html><html>Sign in</html>") },
	} {
		s, _ := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/login" {
				t.Error("the redirect was followed")
			}
			_, _ = io.Copy(io.Discard, r.Body)
			answer(w, r)
			return true
		})
		_, errRead := get(t, s, "a", "")
		_, errList := list(t, s, "")
		for i, err := range []error{put(t, s, "a", []byte("x")), put(t, s, "a", make([]byte, partSize+1)), errRead, errList, s.Remove(t.Context(), "a")} {
			if err == nil || !strings.Contains(err.Error(), "sign in") {
				t.Errorf("%s, operation %d: %v", name, i, err)
			}
		}
	}
}

func TestStore_RetriesWhatBreaksOrStalls(t *testing.T) {
	part := func(r *http.Request) bool { return r.URL.Query().Has("partNumber") }
	completion := func(r *http.Request) bool { return r.Method == http.MethodPost && r.URL.Query().Has("uploadId") }
	listing := func(r *http.Request) bool { return r.URL.Query().Has("list-type") }
	object := func(r *http.Request) bool { return r.Method == http.MethodGet && !listing(r) }
	stall := func(_ *fake, w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
	var cases sync.WaitGroup // run concurrently, because several of them wait for a stall
	defer cases.Wait()
	for name, c := range map[string]struct {
		when  func(*http.Request) bool
		fault func(*fake, http.ResponseWriter, *http.Request)
	}{
		"a part is not read": {part, func(_ *fake, w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := w.(http.Hijacker).Hijack()
			t.Cleanup(func() { conn.Close() })
		}},
		"a listing stalls": {listing, stall},
		"a download stalls": {object, func(f *fake, w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(partSize+1))
			stall(f, w, r)
		}},
		"a listing is cut": {listing, func(_ *fake, w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "1000")
			fmt.Fprint(w, "<ListBucketResult><IsTruncated>false</IsTruncated>")
		}},
		"completion fails with status 200": {completion, func(_ *fake, w http.ResponseWriter, _ *http.Request) {
			refuse(w, http.StatusOK, "InternalError")
		}},
		"completion says nothing": {completion, func(*fake, http.ResponseWriter, *http.Request) {}},
		"the response to completion is lost": {completion, func(f *fake, _ http.ResponseWriter, r *http.Request) {
			f.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}},
	} {
		var happened atomic.Bool
		s, _ := behind(t, func(f *fake, w http.ResponseWriter, r *http.Request) bool {
			if !c.when(r) || happened.Swap(true) {
				return false
			}
			c.fault(f, w, r)
			return true
		})
		s.stall = time.Second
		cases.Go(func() {
			t.Run(name, func(t *testing.T) {
				must(t, put(t, s, "a", make([]byte, partSize+1)))
				entries, err := list(t, s, "")
				must(t, err)
				content, err := get(t, s, "a", "")
				if err != nil || len(entries) != 1 || len(content) != partSize+1 || !happened.Load() {
					t.Errorf("%d objects, %d bytes, %v; fault injected: %v", len(entries), len(content), err, happened.Load())
				}
			})
		})
	}
}

func TestStore_FollowsABucketToItsRegion(t *testing.T) {
	var redirects atomic.Int32
	s, _ := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/s3/") {
			return false
		}
		redirects.Add(1)
		w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
		return refuse(w, http.StatusMovedPermanently, "PermanentRedirect")
	})
	must(t, errors.Join(put(t, s, "a", nil), put(t, s, "b", nil)))
	if redirects.Load() != 1 {
		t.Errorf("%d redirects", redirects.Load())
	}
}

func TestReadIfMatch_DetectsAReplacedObject(t *testing.T) {
	for _, honored := range []bool{true, false} {
		s, _ := behind(t, func(_ *fake, _ http.ResponseWriter, r *http.Request) bool {
			if !honored {
				r.Header.Del("If-Match")
			}
			return false
		})
		checkChange(t, s)
	}
	f := &fake{cut: 2}
	s := serve(t, f)
	must(t, put(t, s, "a", []byte("old old")))
	stream, err := s.Read(t.Context(), "a", 0, -1)
	must(t, errors.Join(err, put(t, s, "a", []byte("new new"))))
	defer stream.Close()
	if got, err := io.ReadAll(stream); !errors.Is(err, data.ErrChanged) {
		t.Errorf("a resumed download gave %q, %v", got, err)
	}
}

func checkChange(t *testing.T, s *store) {
	must(t, put(t, s, "changing", []byte("old")))
	entries, err := list(t, s, "changing")
	must(t, err)
	if got, err := get(t, s, "changing", entries[0].ETag); string(got) != "old" {
		t.Errorf("%q, %v", got, err)
	}
	must(t, put(t, s, "changing", []byte("new")))
	if got, err := get(t, s, "changing", entries[0].ETag); !errors.Is(err, data.ErrChanged) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestJob_RetriesWhatMaySucceedLaterOrElsewhere(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		fails  bool
	}{{403, "SignatureDoesNotMatch", false}, {404, "NoSuchBucket", true}, {503, "SlowDown", false}} {
		t.Setenv(data.AddressVariable, t.TempDir())
		t.Setenv("AWS_MAX_ATTEMPTS", "1")
		var refused atomic.Bool // only once, so that a second attempt of the task would succeed
		s, _ := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodGet && !refused.Swap(true) && refuse(w, c.status, c.code)
		})
		must(t, put(t, s, "a", []byte("text")))
		cluster, err := sdktest.Start()
		must(t, err)
		defer cluster.Close()
		cluster.StartWorker(sdk.WorkerConfig{}, countWords)
		job, err := countWords.Submit(t.Context(), cluster.Client(), data.Lines("s3://bucket/some folder/a"))
		must(t, err)
		if _, err := job.Await(t.Context()); (err != nil) != c.fails || (c.fails && !strings.Contains(err.Error(), c.code)) {
			t.Errorf("%s: %v", c.code, err)
		}
	}
}

func TestRead_TakesARangeWithTheStatus200IfItSaysThatItIsOne(t *testing.T) {
	for said, taken := range map[string]bool{"bytes 2-3/9": true, "bytes 0-8/9": false, "": false} {
		s, _ := behind(t, func(_ *fake, w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("Content-Range", said)
			return true
		})
		file, err := s.Read(t.Context(), "a", 2, 2)
		if err == nil {
			err = file.Close()
		}
		if (err == nil) != taken || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Content-Range %q: %v", said, err)
		}
	}
}

// Google Cloud Storage rewrites Accept-Encoding before it verifies the signature.
func TestStore_SignsNothingThatAProxyMayRewrite(t *testing.T) {
	s, _ := behind(t, func(_ *fake, _ http.ResponseWriter, r *http.Request) bool {
		_, signed, _ := strings.Cut(r.Header.Get("Authorization"), "SignedHeaders=")
		if !strings.Contains(signed, "host") || strings.Contains(signed, "accept-encoding") || strings.Contains(signed, "amz-sdk") {
			t.Errorf("%s %s signs %s", r.Method, r.URL, signed)
		}
		if r.URL.Query().Has("x-id") || r.Header.Get("Accept-Encoding") != "identity" {
			t.Errorf("%s %s accepts %q", r.Method, r.URL, r.Header.Get("Accept-Encoding"))
		}
		return false
	})
	s.partSize = 4
	for _, content := range []string{"one", "several parts"} {
		must(t, put(t, s, "dir/file", []byte(content)))
		if got, err := get(t, s, "dir/file", ""); err != nil || string(got) != content {
			t.Errorf("read %q, %v; want %q", got, err, content)
		}
	}
	must(t, s.Remove(t.Context(), "dir/"))
}

func TestStore_SaysThatAnObjectIsArchived(t *testing.T) {
	for code, want := range map[string]bool{"InvalidObjectState": true, "AccessDenied": false} {
		s, _ := behind(t, func(_ *fake, w http.ResponseWriter, _ *http.Request) bool {
			return refuse(w, http.StatusForbidden, code)
		})
		_, err := get(t, s, "file", "")
		var failure interface{ Archived() bool }
		if !errors.As(err, &failure) || failure.Archived() != want {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestPartSize_IsEqualForR2AndReachesTheLimitOfS3(t *testing.T) {
	for setting, wantEqual := range map[string]int64{"": 40_000 << 20, "64": 320_000 << 20} {
		t.Setenv(partSizeVariable, setting)
		s := serve(t, &fake{})
		var equal, total int64
		for sent := range 10_000 {
			size := int64(s.nextPartSize(sent))
			if size == s.partSize {
				equal += size
			} else if size > 5<<30 {
				t.Fatalf("%q: part %d has %d bytes", setting, sent+1, size)
			}
			total += size
		}
		if equal != wantEqual || total < 5<<40 {
			t.Errorf("%q: %d bytes in equal parts, and %d in all", setting, equal, total)
		}
	}
	for _, setting := range []string{"4", "5121", "8MiB"} {
		t.Setenv(partSizeVariable, setting)
		if _, err := open("s3://bucket"); err == nil || !strings.Contains(err.Error(), partSizeVariable) {
			t.Errorf("%q: %v", setting, err)
		}
	}
}

func TestExport_FailsAtOnceIfTheStoreRejectsAnEmptyPathElement(t *testing.T) {
	client := startLateCluster(t)
	behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
		isEmpty := strings.Contains(r.URL.Path, "//") || strings.Contains(r.URL.Query().Get("prefix"), "//")
		return isEmpty && refuse(w, http.StatusBadRequest, "XMinioInvalidObjectName")
	})
	retry := sdk.Retry(sdk.RetryPolicy{MaxAttempts: 2, First: time.Millisecond})
	job, err := lateFlat.Submit(t.Context(), client, data.List("new").To("s3://bucket/out//"), retry)
	must(t, err)
	if _, err := job.Await(t.Context()); err == nil || !strings.Contains(err.Error(), emptyElementAdvice) {
		t.Errorf("got %v, want %q", err, emptyElementAdvice)
	}
	for a, err := range client.Attempts(t.Context(), job.ID(), sdk.AttemptFilter{}) {
		must(t, err)
		if a.Number > 1 {
			t.Errorf("got attempt %d of step %s, want no retry", a.Number, a.Step)
		}
	}
}
