package data_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type table struct {
	Name string
	Text string
}

var (
	grow = sdk.NewTask("grow", func(_ context.Context, n int) (table, error) {
		return table{Name: strings.Repeat("i", n), Text: strings.Repeat("text ", 1000*n)}, nil
	})
	merge = sdk.NewTask("merge", func(_ context.Context, all []table) (sum table, _ error) {
		for _, t := range all {
			sum.Name, sum.Text = sum.Name+t.Name, sum.Text+t.Text
		}
		return sum, nil
	})
	tables = sdk.NewWorkflow("tables", func(in sdk.Ref[[]int]) sdk.Ref[table] {
		return sdk.Fold(sdk.Each(in, grow), merge, sdk.FanIn(2))
	})
)

// stored lists the files of a store's large values.
func stored(t *testing.T, dir string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(dir, "large"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return paths
}

// TestLargeValues_DoNotGoThroughTheCluster checks that the large values of an Each and a Fold go to
// the store, and that small ones do not.
func TestLargeValues_DoNotGoThroughTheCluster(t *testing.T) {
	dir := store(t)
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		plain := c.NewClient("reader")
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = &data.LargeValues{Above: 7000} })
		c.StartWorker(sdk.WorkerConfig{}, tables)
		job, err := tables.Submit(t.Context(), c.Client(), []int{1, 2, 3, 4})
		if err != nil {
			t.Fatal(err)
		}
		got, err := job.Await(t.Context())
		if err != nil || got.Name != strings.Repeat("i", 10) || len(got.Text) != 50_000 {
			t.Errorf("%d bytes for %s, %v", len(got.Text), got.Name, err)
		}
		if n := len(stored(t, dir)); n != 5 { // the items 2 to 4, the sum of 3 and 4, and the result; that of 1 and 2 equals 3
			t.Errorf("%d values are in the store", n)
		}
		var raw bytes.Buffer
		if err := plain.ReadStepResult(t.Context(), job.ID(), "grow", &raw); err != nil || raw.Len() > 7000 {
			t.Errorf("the cluster has %d bytes of the map's results, %v", raw.Len(), err)
		}
	})
}

func TestLargeValues_WhatIsStoredComesBackOrNotAtAll(t *testing.T) {
	dir := store(t)
	key := bytes.Repeat([]byte{1}, 32)
	secret, err := sdk.NewAESGCM("a", map[string][]byte{"a": key})
	if err != nil {
		t.Fatal(err)
	}
	plain := []byte(`{"a":"` + strings.Repeat("secret ", 20_000) + `"}`)
	for _, inner := range []sdk.Codec{nil, secret} {
		l := &data.LargeValues{Codec: inner}
		e, err := l.Encode(plain, nil)
		if err != nil || e.Codec != "store" || len(e.Data) > 200 {
			t.Fatalf("%s, %d bytes, %v", e.Codec, len(e.Data), err)
		}
		if back, err := l.Decode(e); err != nil || !bytes.Equal(back, plain) {
			t.Errorf("%d bytes come back, %v", len(back), err)
		}
		if again, err := l.Encode(plain, nil); err != nil || !bytes.Equal(again.Data, e.Data) {
			t.Errorf("the same again is %s, %v", again.Data, err)
		}
		path := filepath.Join(dir, filepath.FromSlash(string(e.Data)))
		doc, err := os.ReadFile(path)
		if err != nil || (inner != nil && bytes.Contains(doc, []byte("secret"))) {
			t.Errorf("the file is open to all, %v", err)
		}
		if err := os.WriteFile(path, append(doc[:100:100], doc[101:]...), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Decode(e); err == nil || !strings.Contains(err.Error(), "damaged") {
			t.Errorf("a damaged file gives %v", err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Decode(e); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("no file gives %v", err)
		}
		small, err := l.Encode([]byte(`{"a":1}`), nil)
		if err != nil || (small.Codec == "") != (inner == nil) {
			t.Errorf("a small value is encoded by %q, %v", small.Codec, err)
		}
	}
	for _, name := range []string{"large/../../x", "jobs/x", ""} {
		_, err := new(data.LargeValues).Decode(sdk.Encoded{Codec: "store", Key: dir, Data: []byte(name)})
		if err == nil || !strings.Contains(err.Error(), "no place") {
			t.Errorf("%q gives %v", name, err)
		}
	}
}

func TestLargeValues_GoWhenTheirTimeIsOver(t *testing.T) {
	dir := store(t)
	doc := func(n int) []byte { return bytes.Repeat([]byte{'0' + byte(n)}, 100_000) }
	for n, keep := range []time.Duration{time.Hour, 48 * time.Hour, 0} {
		if _, err := (&data.LargeValues{Keep: keep}).Encode(doc(n), nil); err != nil {
			t.Fatal(err)
		}
	}
	old := time.Now().Add(-30 * time.Hour)
	for _, path := range stored(t, dir) {
		if err := os.Chtimes(path, old, old); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := new(data.LargeValues).Encode(doc(4), nil); err != nil {
		t.Fatal(err)
	}
	if left := stored(t, dir); len(left) != 3 {
		t.Errorf("there are %v", left)
	}
}

func TestLargeValues_LiveAsLongAsTheirJob(t *testing.T) {
	dir := store(t)
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = &data.LargeValues{Above: 100} })
		// expire returns how many values remain once all are older than Keep.
		expire := func() int {
			old := time.Now().Add(-31 * 24 * time.Hour)
			_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { return os.Chtimes(path, old, old) })
			if _, err := (&data.LargeValues{Above: 1}).Encode([]byte(`"starts a sweep"`), nil); err != nil {
				t.Fatal(err)
			}
			return len(stored(t, dir)) - 1
		}
		job, err := merge.Submit(t.Context(), c.Client(), []table{{Text: strings.Repeat("a", 200)}, {Text: "b"}})
		if err != nil {
			t.Fatal(err)
		}
		if n := expire(); n != 1 {
			t.Errorf("a waiting job keeps %d values, want its input", n)
		}
		c.StartWorker(sdk.WorkerConfig{}, merge)
		if got, err := job.Await(t.Context()); err != nil || len(got.Text) != 201 {
			t.Fatalf("got %d bytes, %v", len(got.Text), err)
		}
		if n := expire(); n != 2 {
			t.Errorf("a finished job keeps %d values, want its input and result", n)
		}
		if err := c.Client().Purge(t.Context(), job.ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(data.Sweeping.Every + time.Minute)
		if n := expire(); n != 0 {
			t.Errorf("a purged job keeps %d values", n)
		}
	})
}
