package streaming

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

const (
	testQueue  = "commands"
	testOutput = "split://out"
)

// rig is a cluster in virtual time, with buckets whose view depends on who asks.
type rig struct {
	*testing.T
	cluster *sdktest.Cluster
	config  Config
	root    string // has a directory for each bucket
	// elsewhere names the bucket that is another one for workers.
	elsewhere string
	// onCreate is called before a worker creates a file, and may fail that.
	onCreate func(ctx context.Context, name string) error

	mu        sync.Mutex
	stderr    bytes.Buffer
	submitted []string // the parts that the submitter has written
}

type workerKey struct{}

// splitStore is a bucket of a rig.
type splitStore struct {
	rig    *rig
	bucket string
}

func (s splitStore) dir(ctx context.Context) data.Store {
	name := s.bucket
	if ctx.Value(workerKey{}) != nil && name == s.rig.elsewhere {
		name = "elsewhere"
	}
	store, _ := data.Open(filepath.Join(s.rig.root, name)) // a directory cannot fail
	return store
}

func (s splitStore) Create(ctx context.Context, name string) (data.Writer, error) {
	switch inWorker := ctx.Value(workerKey{}) != nil; {
	case inWorker && s.rig.onCreate != nil:
		if err := s.rig.onCreate(ctx, s.bucket+"/"+name); err != nil {
			return nil, err
		}
	case !inWorker && strings.HasPrefix(name, "part-"):
		s.rig.mu.Lock()
		s.rig.submitted = append(s.rig.submitted, name)
		s.rig.mu.Unlock()
	}
	return s.dir(ctx).Create(ctx, name)
}

func (s splitStore) Read(ctx context.Context, name string, from, n int64) (io.ReadCloser, error) {
	return s.dir(ctx).Read(ctx, name, from, n)
}

func (s splitStore) List(ctx context.Context, prefix string) iter.Seq2[data.Entry, error] {
	return s.dir(ctx).List(ctx, prefix)
}

func (s splitStore) Remove(ctx context.Context, name string) error {
	return s.dir(ctx).Remove(ctx, name)
}

// Write receives the command's standard error.
func (r *rig) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stderr.Write(b)
}

func onRig(t *testing.T, test func(*rig)) {
	root := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", root)
	t.Setenv("HOME", root)
	t.Setenv(data.AddressVariable, "split://work")
	var lines []byte
	for i := range 500 {
		lines = fmt.Appendf(lines, "%d\t\"a\\b\" \xff\r\n", i*7%100)
	}
	input := filepath.Join(root, "input")
	if err := os.WriteFile(input, lines, 0o644); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, cluster: sdktest.NewCluster(t, 1), root: root}
		data.Register("split", func(address string) (data.Store, error) {
			return splitStore{r, strings.TrimPrefix(address, "split://")}, nil
		})
		r.config = Config{
			Spec: Spec{Partitions: 4}, Inputs: []string{input}, Output: testOutput, Attempts: 3,
			Remote: true, RemoteQueue: testQueue, Cluster: "test", Err: r,
			Connect: func(context.Context, string) (*sdk.Client, func() error, error) {
				return r.cluster.Client(), func() error { return nil }, nil
			},
		}
		test(r)
	})
}

// startWorker starts a command worker. An old one has only the tasks of the map-reduce.
func (r *rig) startWorker(old bool) *sdktest.Worker {
	tasks, _ := Commands(testQueue)
	if old {
		tasks = tasks[len(layouts):]
	}
	marked := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		return next(context.WithValue(ctx, workerKey{}, true), input)
	}
	config := sdk.WorkerConfig{Queues: map[string]int{testQueue: 4}, Interceptors: []sdk.Interceptor{marked}}
	return r.cluster.StartWorker(config, tasks...)
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatalf("%v\n%s", err, &r.stderr)
	}
}

func (r *rig) files(bucket string) map[string]string {
	files := map[string]string{}
	entries, _ := os.ReadDir(filepath.Join(r.root, bucket)) // a bucket without files has no directory
	for _, e := range entries {
		content, err := os.ReadFile(filepath.Join(r.root, bucket, e.Name()))
		r.must(err)
		files[e.Name()] = string(content)
	}
	return files
}

// wantOutput compares the bucket with what the same command line writes to a directory. If the
// reason is not "", the submitter must have written it, and have said why.
func (r *rig) wantOutput(reason string) {
	r.Helper()
	said := r.stderr.String()
	if (len(r.submitted) > 0) != (reason != "") || !strings.Contains(said, reason) {
		r.Errorf("the submitter has written %q, and should have said %q:\n%s", r.submitted, reason, said)
	}
	local := r.config
	local.Output = filepath.Join(r.root, "local")
	r.must(Run(r.Context(), local))
	if diff := cmp.Diff(r.files("local"), r.files("out")); diff != "" || len(r.files("out")) != 5 {
		r.Errorf("%d files: %s", len(r.files("out")), diff)
	}
}

// states returns the states of the export jobs.
func (r *rig) states() (states []sdk.State) {
	for job, err := range r.cluster.Client().List(r.Context(), sdk.JobFilter{}) {
		r.must(err)
		if strings.HasPrefix(job.GetWorkflow(), workflowName+".") {
			states = append(states, sdk.StateOf(job))
		}
	}
	slices.Sort(states)
	return states
}

// hang makes the first worker that creates a file wait for its cancellation, and calls then.
func (r *rig) hang(file string, then func()) {
	var once sync.Once
	r.onCreate = func(ctx context.Context, name string) (err error) {
		first := false
		if strings.Contains(name, file) {
			once.Do(func() { first = true })
		}
		if first {
			then()
			<-ctx.Done()
		}
		return ctx.Err()
	}
}

func TestExport_WorkersWriteTheSameBytes(t *testing.T) {
	for compress := range layouts {
		onRig(t, func(r *rig) {
			r.startWorker(true)
			r.startWorker(false)
			r.config.Compress = compress
			r.must(Run(r.Context(), r.config))
			r.wantOutput("")
		})
	}
}

func TestExport_IsLeftToTheSubmitterByOldWorkers(t *testing.T) {
	onRig(t, func(r *rig) {
		r.startWorker(true)
		r.must(Run(r.Context(), r.config))
		r.wantOutput(errNoExporter.Error())
	})
}

func TestExport_IsLeftToTheSubmitterIfItsWorkersLeave(t *testing.T) {
	onRig(t, func(r *rig) {
		r.startWorker(true)
		r.hang("out/part-00002", r.startWorker(false).Isolate)
		r.must(Run(r.Context(), r.config))
		r.wantOutput(errNoExporter.Error())
	})
}

func TestExport_IsLeftToTheSubmitterByWorkersThatMayNotWrite(t *testing.T) {
	for _, denied := range []string{"out/", "out/part-00002"} {
		onRig(t, func(r *rig) {
			r.onCreate = func(_ context.Context, name string) error {
				if strings.HasPrefix(name, denied) {
					return fs.ErrPermission
				}
				return nil
			}
			r.startWorker(false)
			r.must(Run(r.Context(), r.config))
			r.wantOutput("permission denied")
			if states := r.states(); len(states) > 0 {
				r.Errorf("export jobs are left: %v", states)
			}
		})
	}
}

func TestExport_SparesAnotherBucketOfTheSameName(t *testing.T) {
	onRig(t, func(r *rig) {
		r.elsewhere = "out"
		want := map[string]string{"part-00000.txt": "theirs", "_SUCCESS": ""}
		r.must(os.Mkdir(filepath.Join(r.root, "elsewhere"), 0o755))
		for name, content := range want {
			r.must(os.WriteFile(filepath.Join(r.root, "elsewhere", name), []byte(content), 0o644))
		}
		r.startWorker(false)
		r.must(Run(r.Context(), r.config))
		r.wantOutput("does not see the same")
		if diff := cmp.Diff(want, r.files("elsewhere")); diff != "" {
			r.Error(diff)
		}
	})
}

func TestExport_IsCanceledByAnInterruptUnlessItPublishes(t *testing.T) {
	for file, isFinished := range map[string]bool{"out/.export-": false, "out/part-00002": true} {
		onRig(t, func(r *rig) {
			ctx, interrupt := context.WithCancel(r.Context())
			r.onCreate = func(_ context.Context, name string) error {
				if strings.HasPrefix(name, file) && ctx.Err() == nil {
					interrupt()
					time.Sleep(2 * stopTimeout)
				}
				return nil
			}
			r.startWorker(false)
			err := Run(ctx, r.config)
			if states := r.states(); err == nil || !slices.Equal(states, []sdk.State{sdk.Canceled}) {
				r.Errorf("the export is %v; the command returned %v", states, err)
			}
			if isFinished {
				r.wantOutput("")
			} else if files := r.files("out"); len(files) > 0 {
				r.Errorf("the export has left %q", files)
			}
			r.must(Run(r.Context(), r.config))
			r.wantOutput("")
		})
	}
}

func TestExport_ReplacesLinesWithNoneOnlyIfAllowed(t *testing.T) {
	for _, isLocal := range []bool{false, true} {
		onRig(t, func(r *rig) {
			if isLocal {
				r.config.Output = filepath.Join(r.root, "out")
			}
			r.startWorker(false)
			r.must(Run(r.Context(), r.config))
			want := r.files("out")
			r.must(os.Truncate(r.config.Inputs[0], 0))
			if err := Run(r.Context(), r.config); err == nil || !strings.Contains(err.Error(), "--allow-empty") {
				r.Errorf("the command returned %v", err)
			}
			if diff := cmp.Diff(want, r.files("out")); diff != "" {
				r.Error(diff)
			}
			r.config.AllowEmpty = true
			r.must(Run(r.Context(), r.config))
			if got := r.files("out"); got["part-00000.txt"] != "" || len(r.submitted) > 0 {
				r.Errorf("got %q, of which the submitter has written %q", got, r.submitted)
			}
		})
	}
}

func TestExport_DoesNotFollowAnInterruptedJob(t *testing.T) {
	onRig(t, func(r *rig) {
		ctx, interrupt := context.WithCancel(r.Context())
		r.onCreate = func(context.Context, string) error {
			interrupt()
			return nil
		}
		r.startWorker(false)
		err := Run(ctx, r.config)
		time.Sleep(time.Minute)
		if err == nil || len(r.files("out")) > 0 || len(r.states()) > 0 {
			r.Errorf("the output has %d files, and the command returned %v", len(r.files("out")), err)
		}
	})
}

func TestExport_WaitsForAnotherOne(t *testing.T) {
	for _, blocked := range []time.Duration{maxExportWait / 2, 2 * maxExportWait} {
		onRig(t, func(r *rig) {
			holding := make(chan struct{})
			var once sync.Once
			r.onCreate = func(ctx context.Context, name string) error {
				if name == "out/part-00000.txt" {
					once.Do(func() {
						close(holding)
						select {
						case <-time.After(blocked):
						case <-ctx.Done():
						}
					})
				}
				return nil
			}
			r.startWorker(false)
			request := exportjob.Request{Table: data.Stored{Store: "split://work"}, Folder: testOutput}
			_, err := newExport(testQueue, data.AsLines, false).Submit(r.Context(), r.cluster.Client(), request)
			r.must(err)
			<-holding
			began := time.Now()
			r.must(Run(r.Context(), r.config))
			if waited := time.Since(began); waited < blocked {
				r.Errorf("the command took %v", waited)
			}
			r.wantOutput("")
		})
	}
}

func TestExport_FailsIfAPartIsGone(t *testing.T) {
	onRig(t, func(r *rig) {
		r.onCreate = func(_ context.Context, name string) error {
			if name == "out/_SUCCESS" {
				return os.Remove(filepath.Join(r.root, "out", "part-00001.txt"))
			}
			return nil
		}
		r.startWorker(false)
		if err := Run(r.Context(), r.config); err == nil || !strings.Contains(err.Error(), "part-00001.txt") {
			r.Errorf("the command returned %v", err)
		}
	})
}

func TestCopySlow_OvertakesAHungTask(t *testing.T) {
	const file = "/part-000-" // of a reducer
	onRig(t, func(r *rig) {
		hung := false
		r.hang(file, func() { hung = true })
		r.startWorker(false)
		r.config.CopySlow = true
		ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
		defer cancel()
		r.must(Run(ctx, r.config))
		r.wantOutput("")
		if !hung {
			r.Errorf("no task has written %s", file)
		}
	})
}

func TestExport_IsLeftToTheSubmitterByBusyWorkers(t *testing.T) {
	onRig(t, func(r *rig) {
		r.startWorker(true)
		busy := sdk.NewTask("busy", func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		}).With(sdk.Queue(testQueue))
		config := sdk.WorkerConfig{Queues: map[string]int{testQueue: 1}, Prefetch: sdk.NoPrefetch}
		r.cluster.StartWorker(config, busy, newExport(testQueue, data.AsLines, false))
		_, err := busy.Submit(r.Context(), r.cluster.Client(), 0)
		r.must(err)
		r.must(Run(r.Context(), r.config))
		r.wantOutput("free slot")
	})
}

func TestExport_OfAKilledCommandReplacesNoLaterOutput(t *testing.T) {
	for old, reason := range map[bool]string{true: errNoExporter.Error(), false: ""} {
		onRig(t, func(r *rig) {
			request := exportjob.Request{Table: data.Stored{Store: "split://work"}, Folder: testOutput}
			request.Probe = exportjob.ProbeName(sdk.NewJobID())
			r.must(upload(r.Context(), splitStore{r, "out"}, request.Probe, strings.NewReader("")))
			delayed := newExport("later", data.AsLines, false)
			abandoned, err := delayed.Submit(r.Context(), r.cluster.Client(), request)
			r.must(err)
			r.startWorker(old)
			r.must(Run(r.Context(), r.config))
			r.cluster.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"later": 1}}, delayed)
			if _, err := abandoned.Await(r.Context()); err == nil {
				r.Error("the abandoned export has succeeded")
			}
			r.wantOutput(reason)
		})
	}
}

func TestExport_SubmitterYieldsToALaterExport(t *testing.T) {
	onRig(t, func(r *rig) {
		request := exportjob.Request{Table: data.Stored{Store: "split://work"}, Folder: testOutput}
		request.Probe = exportjob.ProbeName(sdk.NewJobID())
		r.onCreate = func(_ context.Context, name string) error {
			if !strings.HasPrefix(name, "out/") {
				return nil
			}
			// The later command begins while the workers fail to write the output of the first.
			err := upload(r.Context(), splitStore{r, "out"}, request.Probe, strings.NewReader(""))
			return errors.Join(err, fs.ErrPermission)
		}
		r.startWorker(false)
		if err := Run(r.Context(), r.config); !errors.Is(err, errTakenOver) || len(r.submitted) > 0 {
			r.Errorf("the command has written %q, and returned %v", r.submitted, err)
		}
		delayed := newExport("later", data.AsLines, false)
		r.cluster.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"later": 1}}, delayed)
		later, err := delayed.Submit(r.Context(), r.cluster.Client(), request)
		r.must(err)
		_, err = later.Await(r.Context())
		r.must(err)
	})
}

func TestExport_SubmitterYieldsToOneThatFinishesWhileItsWorkersStop(t *testing.T) {
	onRig(t, func(r *rig) {
		r.onCreate = func(ctx context.Context, name string) error {
			switch name {
			case "out/part-00000.txt": // fails the task, once the other part has begun
				time.Sleep(time.Second)
				return sdk.Permanent(fs.ErrPermission)
			case "out/part-00001.txt":
				<-ctx.Done()
				time.Sleep(5 * time.Second)
				// A later export deletes the earlier probes at its turn, and its own at its end.
				probes, err := listProbes(r.Context(), splitStore{r, "out"})
				r.must(errors.Join(err, splitStore{r, "out"}.Remove(r.Context(), probes[0])))
				return ctx.Err()
			}
			return nil
		}
		r.startWorker(false)
		if err := Run(r.Context(), r.config); !errors.Is(err, errTakenOver) || len(r.submitted) > 0 {
			r.Errorf("the command has written %q, and returned %v", r.submitted, err)
		}
	})
}

func TestExport_LeavesSuccessUntilItsTurn(t *testing.T) {
	onRig(t, func(r *rig) {
		ctx, interrupt := context.WithCancel(r.Context())
		r.onCreate = func(ctx context.Context, name string) error {
			if strings.HasPrefix(name, "work/jobs/") { // another export finishes during the map-reduce
				return upload(r.Context(), splitStore{r, "out"}, "_SUCCESS", strings.NewReader(""))
			}
			interrupt() // the export is about to write its claim
			<-ctx.Done()
			return ctx.Err()
		}
		r.startWorker(false)
		err := Run(ctx, r.config)
		if _, found := r.files("out")["_SUCCESS"]; err == nil || !found || len(r.states()) != 1 {
			r.Errorf("the export is %v, with _SUCCESS: %v; the command returned %v", r.states(), found, err)
		}
	})
}

func TestRun_WarnsAtThePlanIfItCannotSeeTheStore(t *testing.T) {
	for elsewhere, want := range map[string]bool{"work": true, "": false} {
		onRig(t, func(r *rig) {
			r.elsewhere = elsewhere
			r.hang("/run-", func() {})
			r.startWorker(false)
			ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
			defer cancel()
			err := Run(ctx, r.config)
			warned := strings.Contains(r.stderr.String(), "does not share the workers' data store split://work")
			if !errors.Is(err, context.DeadlineExceeded) || warned != want {
				r.Errorf("the command returned %v, and said:\n%s", err, &r.stderr)
			}
		})
	}
}
