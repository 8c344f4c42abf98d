//go:build full

package flows

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestCarry_ShowsWhereItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		client := cluster.Client()
		cluster.StartWorker(sdk.WorkerConfig{}, Carry)
		var jobs []*sdk.Job[string]
		for _, customer := range []string{"ann", "bob"} {
			job, err := Carry.Submit(t.Context(), client, Parcel{Customer: customer, Way: []string{"Kiel", "Ulm"}})
			if err != nil {
				t.Fatal(err)
			}
			jobs = append(jobs, job)
		}
		time.Sleep(90 * time.Minute)
		places, err := parcelsOf(t.Context(), client, "ann")
		if diff := cmp.Diff([]Place{{City: "Ulm"}}, places); diff != "" || err != nil {
			t.Error(diff, err)
		}
		if _, err := jobs[0].Await(t.Context()); err != nil {
			t.Error(err)
		}
		var seen []Place
		for at, err := range Whereabouts.Follow(t.Context(), client, jobs[0].ID()) {
			if err != nil {
				t.Fatal(err)
			}
			seen = append(seen, at.Value)
		}
		if diff := cmp.Diff([]Place{{City: "Ulm"}}, seen); diff != "" {
			t.Error("after its end:", diff)
		}
		if places, err = parcelsOf(t.Context(), client, "ann"); places != nil || err != nil {
			t.Error("after its end:", places, err)
		}
	})
}

// Jobs of two releases run side by side: pinned ones, unpinned ones, and some that are rolled to
// the new release. The environment variable JOBS sets their number, which is 100 by default.
func TestReleases_NoStepIsStuck(t *testing.T) {
	each := 25
	if n, err := strconv.Atoi(os.Getenv("JOBS")); err == nil {
		each = n / 4
	}
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		client := cluster.Client()
		first, second := releases()
		ctx, stop := context.WithCancel(t.Context())
		old := make(chan error, 1)
		go func() { old <- first.serve(ctx, client) }()
		things := make([]string, each)
		for i := range things {
			things[i] = fmt.Sprint("thing ", i)
		}
		begin := func(r release, opts ...sdk.SubmitOption) []*sdk.Job[string] {
			jobs, err := sdk.SubmitBatch(t.Context(), client, r.repair, things, opts...)
			if err != nil {
				t.Fatal(err)
			}
			return jobs
		}
		bound, free := begin(first, sdk.OnVersion("v1")), begin(first)
		young, rolled := begin(second, sdk.OnVersion("v2")), begin(first, sdk.OnVersion("v0")) // v0 has no worker any more
		cluster.StartWorker(sdk.WorkerConfig{Version: second.version}, append(second.kept, second.repair)...)
		time.Sleep(time.Hour)
		if n, err := client.Roll(t.Context(), "repair", "v0", "v2"); n != each || err != nil {
			t.Fatalf("%d jobs rolled: %v", n, err)
		}
		versions := func() (all []string) {
			list, err := client.Versions(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range list {
				all = append(all, fmt.Sprintf("%s on %q: %d jobs, %d workers, lacks %v", v.Workflow, v.Version, v.Jobs, v.Workers, v.Missing))
			}
			return all
		}
		var want []string
		for _, v := range []string{`"v2": %d jobs, 1`, `"v2": %d jobs, 1`, `"": %d jobs, 2`, `"v1": %d jobs, 1`} {
			want = append(want, fmt.Sprintf("repair on "+v+" workers, lacks []", each))
		}
		if diff := cmp.Diff(want, versions()); diff != "" {
			t.Error(diff)
		}
		for seen, jobs := range map[string][]*sdk.Job[string]{"v1, billed": bound, "v2, debited": young, "v2, billed": rolled, "": free} {
			for i, job := range jobs {
				got, err := job.Await(t.Context())
				if want := fmt.Sprintf("thing %d, seen by %s", i, seen); err != nil || (seen != "" && got != want) {
					t.Fatalf("%q, %v, and not %q", got, err, want)
				}
			}
		}
		if diff := cmp.Diff([]string{` on "v1": 0 jobs, 1 workers, lacks []`, ` on "v2": 0 jobs, 1 workers, lacks []`}, versions()); diff != "" {
			t.Error("when all are done:", diff)
		}
		stop()
		if err := <-old; err != nil {
			t.Error(err)
		}
	})
}

func TestRelease_ItsJobsWaitForItsWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		first, second := releases()
		cluster.StartWorker(sdk.WorkerConfig{Version: second.version}, append(second.kept, second.repair)...)
		job, err := first.submit(t.Context(), cluster.Client(), "a lamp")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(48 * time.Hour)
		if s, err := cluster.Client().Status(t.Context(), job.ID()); err != nil || s.State != string(sdk.Running) {
			t.Fatalf("without a worker of its release it is %s, %v", s.GetState(), err)
		}
		cluster.StartWorker(sdk.WorkerConfig{Version: first.version}, first.repair)
		if got, err := job.Await(t.Context()); got != "a lamp, seen by v1, billed" || err != nil {
			t.Error(got, err)
		}
	})
}

func TestFork_GoesOnFromAStep(t *testing.T) {
	repeat := sdk.WithAnswers(sdk.Answers{Repeat: []string{"*"}})
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		client := cluster.Client()
		_, shop := releases()
		cluster.StartWorker(sdk.WorkerConfig{}, shop.repair)
		job, err := shop.repair.Submit(t.Context(), client, "a lamp")
		if err != nil {
			t.Fatal(err)
		}
		if err := client.ChangeInput(t.Context(), job.ID(), "a clock"); err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); got != "a clock, seen by v2, debited" || err != nil {
			t.Fatal(got, err)
		}
		if err := client.ChangeInput(t.Context(), job.ID(), "a chair"); !errors.Is(err, sdk.ErrConflict) {
			t.Errorf("the input of a job that has ended: %v", err)
		}
		for _, c := range []struct {
			from string
			opts []sdk.ForkOption
			want string
		}{
			{"repair.debit", nil, `"a clock, seen by v2, debited"`},
			{"repair.debit", []sdk.ForkOption{sdk.WithStepResult("repair.look", "a watch")}, `"a watch, debited"`},
			{"", []sdk.ForkOption{sdk.WithInput("a chair")}, `"a chair, seen by v2, debited"`},
		} {
			id, err := client.Fork(t.Context(), job.ID(), c.from, append(c.opts, repeat)...)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := client.AwaitRaw(t.Context(), id); string(got) != c.want || err != nil {
				t.Errorf("from %q: %s, %v", c.from, got, err)
			}
		}
		if _, err := client.Fork(t.Context(), job.ID(), "none"); !errors.Is(err, sdk.ErrNotFound) {
			t.Errorf("from a step that is not there: %v", err)
		}
	})
}
