package workload

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// fileKeys is the number of reduce keys in a job.
const fileKeys = 7

// fileTokens is a map-reduce that shuffles through files. Its result must contain every token once,
// under the token's key.
var fileTokens = data.MapReduce("chaos.files", func(ctx context.Context, token string, emit func(string, string)) error {
	if !wait.UpTo(ctx, 4*time.Millisecond) {
		return context.Cause(ctx)
	}
	emit(fileKey(token), token)
	return nil
}, func(_ context.Context, _ string, tokens iter.Seq[string]) ([]string, error) {
	return slices.Collect(tokens), nil
}, tokenPolicy)

func fileKey(token string) string {
	n, _ := strconv.Atoi(token[strings.LastIndexByte(token, '/')+1:])
	return "k" + strconv.Itoa(n%fileKeys)
}

func init() {
	register(Workload{
		Name:   "files",
		About:  "map-reduce jobs whose intermediate files are truncated, corrupted and deleted; every token must be counted once",
		Units:  func(dir string) []sdk.Registrable { return []sdk.Registrable{filesIn(dir)} },
		Run:    runFiles,
		Settle: settleFiles,
		Check:  checkMapReduce,
		Weak:   weakFiles,
	})
}

// filesIn points the data store at the run's directory, and returns fileTokens.
func filesIn(dir string) *data.Reduction[string, string, string, []string] {
	if err := os.Setenv(data.AddressVariable, filepath.Join(dir, "store")); err != nil {
		panic(err) // only a NUL in dir can cause this
	}
	return fileTokens
}

// fileHarms counts the damaged files, by run directory.
var fileHarms sync.Map

func runFiles(ctx context.Context, l *Load) error {
	var harms atomic.Int64
	fileHarms.Store(l.Dir, &harms)
	var all sync.WaitGroup
	all.Go(func() { harmFiles(ctx, l, &harms) })
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		runFileJob(ctx, l, client, fmt.Sprintf("%s-%d", key, 10+r.IntN(51)))
	})
	all.Wait()
	return nil
}

func runFileJob(ctx context.Context, l *Load, client, key string) {
	in := tokensOf(key)
	tokens := make([]string, in.N)
	for i := range tokens {
		tokens[i] = in.Job + "/" + strconv.Itoa(i)
	}
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	job, err := submitKeyed(call, l, client, key, fileTokens, data.List(tokens...))
	if err == nil {
		_ = awaitFiles(call, l, client, job.ID())
	}
}

// awaitFiles waits for a job, and reads and records its whole result.
func awaitFiles(ctx context.Context, l *Load, client, id string) error {
	_, err := l.Do(client, "await", id, "", func() (string, error) {
		table, err := fileTokens.Attach(l.Client, id).Await(ctx)
		if err != nil {
			return "", err
		}
		var got []string
		for row, err := range table.All(ctx) {
			if err != nil {
				return "", err
			}
			for _, token := range row.Value {
				if fileKey(token) != row.Key {
					token += "-under-" + row.Key
				}
				got = append(got, token)
			}
		}
		return fmt.Sprint(got), nil
	})
	return err
}

func settleFiles(ctx context.Context, l *Load) error {
	return awaitAll(l, func(id string) error { return awaitFiles(ctx, l, "settle", id) })
}

// maxHarms limits the damaged files of one job. Under constant damage, no job would finish before
// the faults are healed.
const maxHarms = 8

// harmFiles deletes, truncates or corrupts random shuffle files until ctx is done.
func harmFiles(ctx context.Context, l *Load, harms *atomic.Int64) {
	r := rand.New(rand.NewPCG(l.Seed, 1<<32))
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	harmed := map[string]int{} // by the job's directory
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		found, _ := filepath.Glob(filepath.Join(l.Dir, "store", "jobs", "*", "*", "tmp", "run-*"))
		found = slices.DeleteFunc(found, func(path string) bool { return harmed[filepath.Dir(path)] >= maxHarms })
		if len(found) == 0 {
			continue
		}
		if path := found[r.IntN(len(found))]; harmFile(path, r) == nil {
			harmed[filepath.Dir(path)]++
			harms.Add(1)
		}
	}
}

func harmFile(path string, r *rand.Rand) error {
	if r.IntN(3) == 0 {
		return os.Remove(path)
	}
	content, err := os.ReadFile(path)
	if err != nil || len(content) == 0 {
		return err
	}
	if r.IntN(2) == 0 {
		return os.Truncate(path, int64(r.IntN(len(content))))
	}
	content[r.IntN(len(content))] ^= 1 << r.IntN(8)
	return os.WriteFile(path, content, 0o644)
}

// weakFiles requires a minimum of damaged files and finished jobs.
func weakFiles(e *evidence.Evidence) (why []string) {
	harms, ok := fileHarms.LoadAndDelete(e.Dir)
	if !ok || harms.(*atomic.Int64).Load() < 10 {
		why = append(why, "fewer than 10 files were corrupted")
	}
	ended := map[string]bool{}
	for _, op := range e.Ops {
		if op.Kind == "await" && op.Outcome == history.OK {
			ended[op.Key] = true
		}
	}
	if len(ended) < 10 {
		why = append(why, "fewer than 10 jobs finished")
	}
	return why
}
