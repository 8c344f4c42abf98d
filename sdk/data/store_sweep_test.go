package data_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type counts = data.Table[string, int]

const month = 30 * 24 * time.Hour

// site is a cluster with a store, in a synctest bubble.
type site struct {
	*testing.T
	cluster *sdktest.Cluster
	client  *sdk.Client
	dir     string
}

func onSite(t *testing.T, test func(site), units ...sdk.Registrable) {
	dir := store(t)
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		s := site{t, c, c.Client(), dir}
		s.startWorker(sdk.WorkerConfig{LeaseTTL: 10 * time.Minute}, append(units, words)...)
		test(s)
	})
}

// startWorker returns after the worker's first sweep, which would race with the test's files.
func (s site) startWorker(cfg sdk.WorkerConfig, units ...sdk.Registrable) {
	_, err := s.client.KnownJobs(s.Context()) // with a leader, the sweep waits for no timer
	s.must(err)
	s.cluster.StartWorker(cfg, units...)
	synctest.Wait()
}

func (s site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func finished[In, Out any](s site, w sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption) (string, Out) {
	s.Helper()
	job, err := w.Submit(s.Context(), s.client, in, opts...)
	s.must(err)
	out, err := job.Await(s.Context())
	s.must(err)
	return job.ID(), out
}

// age sets the age of all files, relative to the bubble's clock.
func (s site) age(d time.Duration) {
	for _, path := range filesBelow(s.T, s.dir) {
		s.must(os.Chtimes(path, time.Time{}, time.Now().Add(-d)))
	}
}

func (s site) in(namespace string) site {
	s.cluster.ConfigureClients(func(c *sdk.ClientConfig) { c.Namespace = namespace })
	s.client = s.cluster.NewClient(namespace)
	return s
}

func (s site) purge(job string) { s.must(s.client.Purge(s.Context(), job)) }

func (s site) sweepKeeps(table counts) {
	s.Helper()
	s.must(data.Sweep(s.Context(), s.client))
	if len(rowsOf(s.T, table)) == 0 {
		s.Fatal("the table has no rows")
	}
}

func (s site) sweepTakesAll() {
	s.Helper()
	s.must(data.Sweep(s.Context(), s.client))
	if left := filesBelow(s.T, s.dir); len(left) > 0 {
		s.Fatalf("the store has %q left", left)
	}
}

func TestSweep_FilesStayAndGoWithTheirJob(t *testing.T) {
	onSite(t, func(s site) {
		job, table := finished(s, words, data.List("a"))
		s.age(month)
		s.sweepKeeps(table)
		s.age(0)
		s.purge(job)
		s.sweepTakesAll()
	})
}

// The functions do not return the table, because each would then add a hold of its own.
func TestSweep_ADistantAncestorHoldsAChildsTable(t *testing.T) {
	nested := durable.Declare[int, int]("nested")
	descend := func(ctx context.Context, levels int) (int, error) {
		if levels == 0 {
			_, err := durable.Call(ctx, words, data.List("a"))
			return 0, err
		}
		return durable.Call(ctx, nested, levels-1)
	}
	onSite(t, func(s site) {
		root, _ := finished(s, nested, 30)
		isHold := func(path string) bool { return strings.HasSuffix(path, root) }
		if !slices.ContainsFunc(filesBelow(s.T, s.dir), isHold) {
			s.Errorf("job %s has no hold on the table", root)
		}
	}, nested.Bind(descend))
}

func TestSweep_WorkersDoItWhenTheTableHadTimeToBeRead(t *testing.T) {
	onSite(t, func(s site) {
		_, table := finished(s, words, data.List("a"), sdk.Retain(time.Second))
		s.age(0)
		time.Sleep(9 * time.Minute)
		rowsOf(s.T, table)
		time.Sleep(7 * time.Minute)
		if left := filesBelow(s.T, s.dir); len(left) > 0 {
			s.Errorf("the store has %q left", left)
		}
	})
}

func TestSweep_LeavesTheFilesOfOtherClustersAndNamespacesUntilTheyAreForgotten(t *testing.T) {
	onSite(t, func(s site) {
		_, table := finished(s, words, data.List("a"))
		s.age(month)
		s.in("other").sweepKeeps(table)
		first, err := s.client.KnownJobs(s.Context())
		s.must(err)
		s.client = sdktest.NewCluster(s.T, 1).Client()
		s.must(data.Forget(s.Context(), "another"))
		s.sweepKeeps(table)
		s.must(data.Forget(s.Context(), first.ClusterId))
		s.sweepTakesAll()
	})
}

func TestSweep_AJobThatHasNotBegunHoldsTheTablesInItsInput(t *testing.T) {
	type input struct {
		*data.Stored // nil, with the method
		Sources      map[string][]data.Source[data.Row[string, int]]
		Next         *input
	}
	later := sdk.Declare[input, int]("later")
	onSite(t, func(s site) {
		first, table := finished(s, words, data.List("a"))
		other := s.in("other")
		in := input{Next: &input{Sources: map[string][]data.Source[data.Row[string, int]]{"a": {table.Source()}}}}
		one, err := later.Submit(s.Context(), other.client, in)
		s.must(err)
		s.purge(first)
		s.sweepKeeps(table)
		more, err := sdk.SubmitBatch(s.Context(), other.client, later, []input{in})
		s.must(err)
		for _, job := range []*sdk.Job[int]{one, more[0]} {
			other.sweepKeeps(table)
			s.must(job.Cancel(s.Context(), ""))
			other.purge(job.ID())
		}
		other.sweepTakesAll()
	})
}

func TestSweep_AJobHoldsWhatItHasFromAnother(t *testing.T) {
	type source = data.Source[string]
	var got counts
	get := sdk.NewTask("get", func(_ context.Context, table counts) (int, error) { got = table; return 0, nil })
	both := sdk.NewWorkflow("both", func(in sdk.Ref[source]) sdk.Ref[int] { return sdk.Then(sdk.Then(in, words), get) })
	give := sdk.NewTask("give", func(context.Context, int) (counts, error) { return got, nil })
	outer := sdk.NewWorkflow("outer", func(in sdk.Ref[source]) sdk.Ref[counts] { return sdk.ThenJob(in, words.Workflow) })
	for name, holder := range map[string]func(site) string{
		"an inner job has made it": func(s site) (job string) {
			job, got = finished(s, outer, data.List("a"))
			return job
		},
		"a task returns it": func(s site) string {
			finished(s, both, data.List("a"))
			job, _ := finished(s, give, 0)
			return job
		},
		"a task of a fork gets it": func(s site) string {
			first, _ := finished(s, both, data.List("a"))
			job, err := s.client.Fork(s.Context(), first, "get", repeatAll)
			s.must(err)
			_, err = both.Attach(s.client, job).Await(s.Context())
			s.must(err)
			return job
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s site) {
				job := holder(s)
				s.purge(strings.Split(got.Dir, "/")[1])
				s.sweepKeeps(got)
				s.purge(job)
				s.sweepTakesAll()
			}, both, give)
		})
	}
}

func TestSweep_FilesWithoutAHoldGetOneOrGoAfterAWeek(t *testing.T) {
	onSite(t, func(s site) {
		job, table := finished(s, words, data.List("a"))
		held := filepath.Join(s.dir, "jobs", job, "held")
		s.must(os.RemoveAll(held))
		s.age(month)
		s.sweepKeeps(table)
		s.in("other").sweepKeeps(table)

		s.must(os.RemoveAll(held))
		s.purge(job)
		s.age(6 * 24 * time.Hour)
		s.sweepKeeps(table)
		s.age(8 * 24 * time.Hour)
		s.sweepTakesAll()
	})
}

// A restored cluster has the jobs of the original under a new cluster ID, and the original may
// still be running.
func TestSweep_ARestoredClusterHoldsBesideTheOldOne(t *testing.T) {
	onSite(t, func(old site) {
		job, table := finished(old, words, data.List("a"))
		restored := old
		restored.client = sdktest.NewCluster(old.T, 1).Client()
		_, err := words.Submit(old.Context(), restored.client, data.List("a"), sdk.JobID(job))
		old.must(err)
		restored.sweepKeeps(table)
		old.purge(job)
		old.sweepKeeps(table)
		old.must(restored.client.Cancel(old.Context(), job, ""))
		restored.purge(job)
		restored.sweepTakesAll()
	})
}

func TestSweep_RemovesNothingWithoutAnAnswer(t *testing.T) {
	onSite(t, func(s site) {
		_, table := finished(s, words, data.List("a"))
		s.age(month)
		s.cluster.KillLeader()
		if data.Sweep(s.Context(), s.client) == nil {
			s.Error("a sweep without a cluster has succeeded")
		}
		rowsOf(s.T, table)
	})
}

func TestKeepFor_AJobThatIsNotThereIsAnError(t *testing.T) {
	onSite(t, func(s site) {
		_, table := finished(s, words, data.List("a"))
		if err := table.KeepFor(s.Context(), s.client, sdk.NewJobID()); !errors.Is(err, sdk.ErrNotFound) {
			s.Errorf("KeepFor: %v", err)
		}
	})
}
