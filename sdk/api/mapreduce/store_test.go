package mapreduce

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	job = "01MAQXK23WPB2DYHKFQSKAP4EE"
	dir = "jobs/" + job + "/"
	md5 = "5941bddb56d10887330a66fec7a7d463"
)

// released lists the names that each release added. Release 0.1 had no data store.
var released = map[string][]string{
	"0.2": {
		dir + "only/part-000-b00000", dir + "0a1b2c3d/part-255-1000003a00001", dir + "only/tmp/job",
		dir + "only/tmp/plan-700000", dir + "only/tmp/plan-700000.copy", dir + "only/tmp/run-0-800000",
		dir + "only/tmp/runs-900000", dir + "only/tmp/runs-900000.copy", dir + "only/tmp/run-12-a00000-1",
		dir + "only/tmp/again-12", dir + "map/in/" + md5, dir + "map/out/0000000000800000",
		dir + "held/" + md5 + ".0123456789abcdef." + job,
		"reuse/words/settings", "reuse/words/" + md5, "reuse/a-b.c/" + md5 + "-01maqxqk432wa702ejfpnt1xqt",
		"large/30/" + md5 + md5,
	},
	"0.3": {
		dir + "only/inputs", dir + "only/skipped-900000.jsonl", dir + "only/tmp/skipped-3-800000", dir + "files/0",
	},
	"0.4": {dir + "files/names", dir + "files/9999"},
	"0.5": {
		dir + "only-9f3c0a1b2c3d4e5f/part-1000-b00000", dir + "0a1b2c3d-f3c/skipped.jsonl",
		dir + "only-scans/scan-0", dir + "0a1b2c3d-scans/tmp/job",
	},
	"next": {dir + "only-f3c/tmp/again-1-0a1b2c3d", dir + "only-f3c/skipped-00000a1b2c3d4e5f.jsonl"},
}

func TestIsOwn_KnowsTheNamesOfEveryRelease(t *testing.T) {
	for release, names := range released {
		for _, name := range names {
			at := strings.LastIndexByte(name, '/') + 1
			uncommitted := name[:at] + ".new-" + name[at:min(len(name), at+40)] + "-4711"
			for _, own := range []string{name, uncommitted} {
				if !IsOwnFile(own) {
					t.Errorf("%s of release %s would never be deleted", own, release)
				}
			}
			deeper := name[:at] + "a/b/" + name[at:]
			for _, foreign := range []string{name + ".bak", name + "\n", name + "/a", "old/" + name, deeper} {
				if IsOwnFile(foreign) {
					t.Errorf("%q would be deleted", foreign)
				}
			}
		}
	}
}

// memory is a store of empty files that is not a BatchRemover.
type memory struct {
	mu    sync.Mutex
	files map[string]bool
}

func (m *memory) names() []string { return slices.Sorted(maps.Keys(m.files)) }

func (m *memory) List(_ context.Context, prefix string) iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		for _, name := range m.names() {
			if strings.HasPrefix(name, prefix) && !yield(entry{Name: name}, nil) {
				return
			}
		}
	}
}

func (m *memory) Remove(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, name)
	return nil
}

func TestClear_DeletesNothingThatAnotherClusterHolds(t *testing.T) {
	in := func(cluster string) Caller { return func(context.Context) string { return cluster } }
	for name, test := range map[string]struct {
		holders []string
		caller  Caller
		shared  bool
	}{
		"no hold":                {caller: in("")},
		"own hold":               {holders: []string{"a"}, caller: in("a")},
		"another's hold":         {holders: []string{"a"}, caller: in("b"), shared: true},
		"both":                   {holders: []string{"a", "b"}, caller: in("a"), shared: true},
		"no answer":              {holders: []string{"a"}, caller: in(""), shared: true},
		"no cluster, one holder": {holders: []string{"a"}},
		"no cluster, two":        {holders: []string{"a", "b"}, shared: true},
	} {
		const mine, kept = dir + "held/notes.txt", dir + "only/inputs"
		store := &memory{files: map[string]bool{mine: true, kept: true, dir + "only/tmp/job": true}}
		for _, cluster := range test.holders {
			store.files[Hold{Cluster: cluster, Namespace: md5[:16], Job: job}.On(job)] = true
		}
		want := []string{mine, kept}
		if test.shared {
			want = store.names()
		}
		if shared, err := ClearJob(t.Context(), store, dir, test.caller, kept); err != nil || shared != test.shared {
			t.Errorf("%s: shared is %v, error %v", name, shared, err)
		}
		if diff := cmp.Diff(want, store.names()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestClear_RejectsADirectoryThatIsNoJobs(t *testing.T) {
	store := &memory{files: map[string]bool{dir + "only/inputs": true}}
	for _, bad := range []string{"", "jobs/", "jobs//", dir + "../", dir + "only"} {
		if _, err := ClearJob(t.Context(), store, bad, nil); err == nil || len(store.files) == 0 {
			t.Errorf("%q was cleared", bad)
		}
	}
}

func BenchmarkIsOwn(b *testing.B) {
	for b.Loop() {
		IsOwnFile(dir + "only-9f3c0a1b2c3d4e5f/part-1000-b00000")
	}
}
