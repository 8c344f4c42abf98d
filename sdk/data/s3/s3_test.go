package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, s *store, name string, content []byte) error {
	w, err := s.Create(t.Context(), name)
	must(t, err)
	defer w.Abort()
	if _, err := w.Write(content); err != nil {
		return err
	}
	return w.Commit(true)
}

func get(t *testing.T, s *store, name, etag string) ([]byte, error) {
	r, err := s.ReadIfMatch(t.Context(), name, etag, 0, -1)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func list(t *testing.T, s *store, prefix string) (all []data.Entry, _ error) {
	for e, err := range s.List(t.Context(), prefix) {
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

// serve starts a fake server on this machine, and returns a store on it.
func serve(t *testing.T, f *fake) *store {
	t.Helper()
	f.objects, f.uploads = map[string][]byte{}, map[string]map[int][]byte{}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	return connect(t, server.URL)
}

// connect points the environment at an endpoint, and returns a store there.
func connect(t testing.TB, endpoint string) *store {
	t.Helper()
	t.Setenv("AWS_ENDPOINT_URL", endpoint)
	t.Setenv("AWS_ACCESS_KEY_ID", "me")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	s, err := open("s3://bucket/some folder")
	must(t, err)
	s.pause = time.Millisecond
	return s
}

func TestStore_KeepsFilesWhateverTheServerDoes(t *testing.T) {
	f := &fake{trouble: 3, cut: 5 << 20, page: 2}
	checkStore(t, serve(t, f))
	if len(f.objects) != 1 || len(f.uploads) != 0 || f.refused == 0 {
		t.Errorf("%d objects and %d uploads are left, and %d calls were refused", len(f.objects), len(f.uploads), f.refused)
	}
}

func checkStore(t *testing.T, s *store) {
	want := map[string][]byte{"a/1 +%ü": []byte("small"), "a/2": bytes.Repeat([]byte("0123456789abcdef"), 2<<20), "a/3\x01": {}, "b": []byte("x")}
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
	if diff := cmp.Diff([]string{"a/1 +%ü", "a/2", "a/3\x01"}, names); diff != "" {
		t.Error(diff)
	}
	if err := s.Remove(t.Context(), "a/"); err != nil {
		t.Fatal(err)
	}
	if left, err := list(t, s, ""); len(left) != 1 {
		t.Errorf("%v is left: %v", left, err)
	}
}

func TestTable_IsRemovedInOneBatchWithoutTheUsersObjects(t *testing.T) {
	dir := "jobs/" + sdk.NewJobID() + "/only/"
	f := &fake{page: removeBatch}
	serve(t, f)
	f.objects[dir+"notes.txt"] = nil
	for n := range 100 {
		f.objects[fmt.Sprintf("%spart-%03d-b00000", dir, n)] = nil
	}
	table := data.Table[string, int]{Store: "s3://bucket", Dir: dir}
	must(t, table.Remove(t.Context()))
	if _, kept := f.objects[dir+"notes.txt"]; !kept || len(f.objects) != 1 {
		t.Errorf("%d objects are left; the user's is among them: %v", len(f.objects), kept)
	}
	if f.calls != 3 {
		t.Errorf("%d requests, want two listings and one deletion", f.calls)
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
