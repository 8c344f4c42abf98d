package filemap

import (
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestRemote_DeletesOnlyItsOwnFilesThatNoOtherClusterHolds(t *testing.T) {
	synctest.Test(t, testRemoteCleanup)
}

func testRemoteCleanup(t *testing.T) {
	ctx := t.Context()
	store, err := data.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	e := &remoteExecutor{client: sdktest.NewCluster(t, 1).Client(), store: store, received: map[string]bool{}}
	for _, holder := range []string{e.cluster(ctx), "0123abcd"} {
		id := sdk.NewJobID()
		dir := mapreduce.JobDir(id)
		hold := mapreduce.Hold{Cluster: holder, Namespace: "0123456789abcdef", Job: id}
		mine := []string{dir + "invoice.pdf", dir + "map/out/notes.txt"}
		all := []string{hold.On(id), mine[0], inputFile(id, "a"), dir + "map/out/0000000000800000", mine[1]}
		for _, name := range all {
			w, err := store.Create(ctx, name)
			if err == nil {
				err = w.Commit(false)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := e.collect(ctx, id); err != nil {
			t.Fatal(err)
		}
		if err := e.clean(ctx, id); err != nil {
			t.Fatal(err)
		}
		var left []string
		for f, err := range store.List(ctx, dir) {
			if err != nil {
				t.Fatal(err)
			}
			left = append(left, f.Name)
		}
		want := mine
		if holder != e.cluster(ctx) {
			want = all
		}
		if diff := cmp.Diff(want, left); diff != "" {
			t.Errorf("held by %s (-want +got):\n%s", holder, diff)
		}
	}
}
