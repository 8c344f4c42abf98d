package data

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

// Watched is the result of one scan for new files.
type Watched struct {
	Files   int `json:"files"`   // matching files
	New     int `json:"new"`     // files for which this scan started a job
	Writing int `json:"writing"` // incomplete files, left for a later scan
}

// WatchConfig configures [Watch]. The zero value of each field selects its default.
type WatchConfig struct {
	// Quiet is how long a file must be unchanged to count as complete. Default 5 s. On Linux it
	// must also not be open for writing on the worker's machine. Objects in a bucket are always
	// complete.
	Quiet time.Duration
	// Remember is how long the cluster remembers that a file was processed, at about 150 bytes per
	// file. The default and maximum is ten years. Less is enough if processed files are moved away.
	Remember time.Duration
	// Task holds options for the scanning task.
	Task []sdk.TaskOption
}

// Started is the result of a submission, such as a *sdk.Job.
type Started interface {
	// Existing reports whether the job already existed.
	Existing() bool
}

const (
	defaultQuiet    = 5 * time.Second
	defaultRemember = 3650 * 24 * time.Hour
	// submitters is how many files are submitted concurrently. The client batches them into a few
	// requests.
	submitters = 256
)

// Watch declares a file watcher: a task that scans once for new files and calls start to submit a
// job for each. Run it on a schedule to keep watching through any failure:
//
//	inbox := data.Watch("inbox", func(ctx context.Context, f data.File, once sdk.SubmitOption) (data.Started, error) {
//		return Thumbnail.Submit(ctx, client, f, once)
//	}, data.WatchConfig{})
//	worker.Register(inbox, Thumbnail)
//	err := inbox.Schedule(ctx, client, data.Files("scans/*.png"), sdk.Schedule{Name: "inbox", Every: 10 * time.Second})
//
// start must pass the option that it receives to Submit. It is an idempotency key that gives every
// matching file exactly one job, including files that existed before the first scan. A file counts
// as new if its path, size or modification time has changed, or if start returned an error for it.
//
// The task must run on a worker that can see the files. If it cannot list them, for example because
// a directory is not mounted, it retries every minute.
func Watch(name string, start func(ctx context.Context, f File, once sdk.SubmitOption) (Started, error), cfg WatchConfig) *sdk.Task[Source[File], Watched] {
	if start == nil {
		panic("data: Watch " + name + " needs a function")
	}
	w := &watcher{name: name, start: start, quiet: cfg.Quiet, remember: cfg.Remember, known: map[string]map[fileKey]bool{}}
	if w.quiet <= 0 {
		w.quiet = defaultQuiet
	}
	if w.remember <= 0 {
		w.remember = defaultRemember
	}
	patient := sdk.Retry(sdk.RetryPolicy{MaxAttempts: 10_000, First: time.Second, Cap: time.Minute, CrashLimit: 10_000})
	return sdk.NewTask(name, w.scan, append([]sdk.TaskOption{patient}, cfg.Task...)...)
}

type watcher struct {
	name     string
	start    func(context.Context, File, sdk.SubmitOption) (Started, error)
	quiet    time.Duration
	remember time.Duration

	mu sync.Mutex
	// known caches the submitted files of each source, guarded by mu. It only saves requests: the
	// cluster does the deduplication.
	known map[string]map[fileKey]bool
}

// fileKey identifies one version of a file. It is also the idempotency key of the file's job.
type fileKey [16]byte

func (w *watcher) key(f Entry) (key fileKey) {
	text := strings.Join([]string{w.name, f.Name, strconv.FormatInt(f.Size, 10), strconv.FormatInt(f.Changed.UnixNano(), 10)}, "\x00")
	sum := sha256.Sum256([]byte(text))
	copy(key[:], sum[:])
	return key
}

// scan is the watcher's task.
func (w *watcher) scan(ctx context.Context, in Source[File]) (Watched, error) {
	source, err := json.Marshal(in.Inputs)
	if err != nil {
		return Watched{}, err
	}
	var all []Entry
	for _, input := range in.Inputs {
		if input.Format != "files" {
			return Watched{}, sdk.Permanent(fmt.Errorf("a %s cannot be watched: use data.Files", input.Format))
		}
		found, err := findAny(ctx, input.Pattern, nil)
		found = withoutSystemFiles(input.Pattern, found)
		if err != nil {
			return Watched{}, fmt.Errorf("list %s: %w", input.Pattern, err)
		}
		all = append(all, found...)
	}
	w.mu.Lock()
	before := w.known[string(source)]
	w.mu.Unlock()
	known := make(map[fileKey]bool, len(all))
	var fresh []Entry
	for _, f := range all {
		switch key := w.key(f); {
		case known[key]: // two patterns name it
		case before[key]:
			known[key] = true
		default:
			known[key] = true
			fresh = append(fresh, f)
		}
	}
	done := Watched{Files: len(all)}
	whole, err := w.complete(ctx, fresh)
	if err != nil {
		return Watched{}, err
	}
	for i, f := range fresh {
		if !whole[i] {
			delete(known, w.key(f))
			done.Writing++
		}
	}
	failed := w.submit(ctx, fresh, whole, &done)
	for i, err := range failed {
		if err != nil {
			delete(known, w.key(fresh[i]))
		}
	}
	w.mu.Lock()
	w.known[string(source)] = known
	w.mu.Unlock()
	return done, summarizeErrors(failed)
}

// submit submits a job for each complete file, and returns the error, or nil, for each element of
// fresh.
func (w *watcher) submit(ctx context.Context, fresh []Entry, whole []bool, done *Watched) []error {
	failed := make([]error, len(fresh))
	var made, tried atomic.Int64
	var all errgroup.Group
	all.SetLimit(submitters)
	for i, f := range fresh {
		if !whole[i] {
			continue
		}
		if ctx.Err() != nil {
			failed[i] = context.Cause(ctx)
			continue
		}
		all.Go(func() error {
			key := w.key(f)
			job, err := w.start(ctx, newFile(f.Name, f.Size), sdk.Throttle(hex.EncodeToString(key[:]), w.remember))
			failed[i] = err
			if err == nil && !job.Existing() {
				made.Add(1)
			}
			if n := tried.Add(1); n%checkInterval == 0 {
				sdk.Progress(ctx, n, int64(len(fresh)), "files")
			}
			return nil
		})
	}
	// The goroutines report their errors in failed.
	_ = all.Wait()
	done.New = int(made.Load())
	return failed
}

// summarizeErrors returns an error with the number of failed submissions and the first cause, or
// nil if there are none.
func summarizeErrors(failed []error) error {
	n, first := 0, error(nil)
	for _, err := range failed {
		if err != nil {
			n++
			if first == nil {
				first = err
			}
		}
	}
	if n == 0 {
		return nil
	}
	return fmt.Errorf("%d new files have no job yet; the first: %w", n, first)
}

// complete reports whether each file has been completely written. It waits once for the quiet
// period, and then checks that each local file is unchanged and not open for writing.
func (w *watcher) complete(ctx context.Context, fresh []Entry) ([]bool, error) {
	whole := make([]bool, len(fresh))
	waited := false
	for i, f := range fresh {
		if strings.Contains(f.Name, "://") {
			// An object appears in a bucket only when it is complete.
			whole[i] = true
			continue
		}
		if !waited {
			waited = true
			t := time.NewTimer(w.quiet)
			defer t.Stop()
			select {
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			case <-t.C:
			}
		}
		now, err := os.Stat(f.Name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		default:
			whole[i] = now.Size() == f.Size && now.ModTime().Equal(f.Changed) && !openForWriting(f.Name)
		}
	}
	return whole, nil
}
