package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// TestSign_AsAWSDoes compares with the examples on the page "Authenticating Requests (AWS Signature Version 4)" of S3's API.
func TestSign_AsAWSDoes(t *testing.T) {
	who := credentials{id: "AKIAIOSFODNN7EXAMPLE", secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"}
	endpoint := &url.URL{Scheme: "https", Host: "examplebucket.s3.amazonaws.com"}
	now := time.Date(2013, 5, 24, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		key, query, rangeOf string
		want                string
	}{
		{"test.txt", "", "bytes=0-9", "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"},
		{"", "lifecycle=", "", "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"},
		{"", query("prefix", "J", "max-keys", "2"), "", "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"},
	} {
		r := &http.Request{Method: http.MethodGet, URL: target(endpoint, "", c.key, c.query), Header: http.Header{}}
		if c.rangeOf != "" {
			r.Header.Set("Range", c.rangeOf)
		}
		who.sign(r, "us-east-1", nil, now)
		if got := r.Header.Get("Authorization"); !strings.HasSuffix(got, "Signature="+c.want) {
			t.Errorf("%s?%s: %s, want the signature %s", c.key, c.query, got, c.want)
		}
	}
}

// serve starts a fake server on this machine, and returns a store on it.
func serve(t *testing.T, f *fake) *store {
	t.Helper()
	f.objects, f.uploads = map[string][]byte{}, map[string]map[int][]byte{}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	for name, value := range map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "me", "AWS_SECRET_ACCESS_KEY": "secret",
		"AWS_ENDPOINT_URL_S3": "", "AWS_SESSION_TOKEN": "", "AWS_REGION": "", "AWS_DEFAULT_REGION": ""} {
		t.Setenv(name, value)
	}
	s, err := open("s3://bucket/some folder", func(name string) string {
		return map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "me", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
	})
	if err != nil {
		t.Fatal(err)
	}
	s.pause = time.Millisecond
	return s
}

func TestStore_KeepsFilesWhateverTheServerDoes(t *testing.T) {
	f := &fake{trouble: 3, cut: 5 << 20, page: 2}
	s := serve(t, f)
	want := map[string][]byte{"a/1 +%ü": []byte("small"), "a/2": bytes.Repeat([]byte("0123456789abcdef"), 2<<20), "a/3": {}, "b": []byte("x")}
	for name, text := range want {
		w, err := s.Create(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		for rest := text; len(rest) > 0; {
			n := min(len(rest), 3<<20)
			if _, err := w.Write(rest[:n]); err != nil {
				t.Fatal(err)
			}
			rest = rest[n:]
		}
		if _, err := s.Read(t.Context(), name, 0, -1); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is there before its end: %v", name, err)
		}
		if err := w.Commit(true); err != nil {
			t.Fatal(err)
		}
		w.Abort()
	}
	half, err := s.Create(t.Context(), "never")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := half.Write(make([]byte, partSize)); err != nil {
		t.Fatal(err)
	}
	half.Abort()
	read := func(name string, from, n int64) []byte {
		t.Helper()
		r, err := s.Read(t.Context(), name, from, n)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err = errors.Join(err, r.Close()); err != nil {
			t.Fatal(err)
		}
		return text
	}
	for name, text := range want {
		if !bytes.Equal(read(name, 0, -1), text) {
			t.Errorf("%s was read as something else", name)
		}
	}
	if !bytes.Equal(read("a/2", 7, 20<<20), want["a/2"][7:7+20<<20]) || string(read("b", 1, -1)) != "" {
		t.Error("a part was read as something else")
	}
	var names []string
	for e, err := range s.List(t.Context(), "a/") {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, e.Name)
	}
	if diff := cmp.Diff([]string{"a/1 +%ü", "a/2", "a/3"}, names); diff != "" {
		t.Error(diff)
	}
	if err := s.Remove(t.Context(), "a/"); err != nil {
		t.Fatal(err)
	}
	if len(f.objects) != 1 || len(f.uploads) != 0 || f.refused == 0 {
		t.Errorf("%d objects and %d uploads are left, and %d calls were refused", len(f.objects), len(f.uploads), f.refused)
	}
}

func TestMapReduce_FromABucketIntoABucket(t *testing.T) {
	f := &fake{trouble: 31, page: 2}
	serve(t, f)
	t.Setenv(data.AddressVariable, "s3://bucket/work")
	f.objects["in/a.txt"] = []byte(strings.Repeat("to be or not\n", 9000))
	f.objects["in/b.txt"] = []byte("to be")
	f.objects["in/c.md"] = []byte("no")
	words := data.MapReduce("words", func(_ context.Context, line string, emit func(string, int)) error {
		for w := range strings.FieldsSeq(line) {
			emit(w, 1)
		}
		return nil
	}, func(_ context.Context, _ string, counts iter.Seq[int]) (n int, _ error) {
		for c := range counts {
			n += c
		}
		return n, nil
	})
	cluster, err := sdktest.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.StartWorker(sdk.WorkerConfig{}, words)
	source := data.Lines("s3://bucket/in/*.txt")
	source.SplitBytes = 50_000
	job, err := words.Submit(t.Context(), cluster.Client(), source)
	if err != nil {
		t.Fatal(err)
	}
	table, err := job.Await(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for row, err := range table.All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		got[row.Key] = row.Value
	}
	if diff := cmp.Diff(map[string]int{"to": 9001, "be": 9001, "or": 9000, "not": 9000}, got); diff != "" {
		t.Error(diff)
	}
	if err := table.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(job.Purge(t.Context()), data.Sweep(t.Context(), cluster.Client())); err != nil {
		t.Fatal(err)
	}
	if len(f.objects) != 3 {
		t.Errorf("%d objects are left", len(f.objects))
	}
}

func TestWatch_ABucketOfManyPages(t *testing.T) {
	f := &fake{trouble: 7, page: 3}
	serve(t, f)
	for i := range 10 {
		f.objects[fmt.Sprintf("in/%d.txt", i)] = []byte("text")
	}
	f.objects["in/other.md"] = []byte("no")
	cluster, err := sdktest.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client := cluster.Client()
	take := sdk.NewTask("take", func(_ context.Context, f data.File) (string, error) { return f.Path, nil })
	watch := data.Watch("inbox", func(ctx context.Context, f data.File, once sdk.SubmitOption) (data.Started, error) {
		return take.Submit(ctx, client, f, once)
	}, data.WatchConfig{})
	cluster.StartWorker(sdk.WorkerConfig{}, watch)
	for _, want := range []data.Watched{{Files: 10, New: 10}, {Files: 10}, {Files: 11, New: 1}} {
		job, err := watch.Submit(t.Context(), client, data.Files("s3://bucket/in/*.txt"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); err != nil || got != want {
			t.Errorf("a look says %+v, %v; want %+v", got, err, want)
		}
		if want.New == 0 {
			f.mu.Lock()
			f.objects["in/5.txt.txt"] = []byte("one more")
			f.mu.Unlock()
		}
	}
}

func TestRead_TakesARangeWithTheStatus200IfItSaysThatItIsOne(t *testing.T) {
	for said, taken := range map[string]bool{"bytes 2-3/9": true, "bytes 0-8/9": false, "": false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Range", said)
		}))
		t.Cleanup(server.Close)
		s, err := open("s3://bucket", func(name string) string {
			return map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "me", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
		})
		if err != nil {
			t.Fatal(err)
		}
		file, err := s.Read(t.Context(), "a", 2, 2)
		if err == nil {
			err = file.Close()
		}
		if (err == nil) != taken {
			t.Errorf("Content-Range %q: %v", said, err)
		}
	}
}
