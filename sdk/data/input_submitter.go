package data

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Workers may have an outdated copy of a local input. Inputs that only they have must work too, so a
// difference from the submitter's files is a warning. The submitter's summary travels in a header,
// because in the input it would change unique keys.

const (
	maxSummaries = 16
	// summarizedContents is of how many files a summary covers both ends, besides name and size.
	summarizedContents = 64
	// checkTimeout limits what the checks add to Submit and Await.
	checkTimeout = 2 * time.Second
)

// hooks implements what package sdk needs from this one, which it documents as dataHooks.
type hooks struct{}

var sdkInternals = private.StaticOf[sdk.Client]()

func init() { sdkInternals.SetData(hooks{}) }

// summary describes the files that match a pattern.
type summary struct {
	Files int    `json:"files"`
	Hash  uint64 `json:"hash"`
	Taken int64  `json:"taken"` // Unix milliseconds
}

func summarize(files []Entry) summary {
	sum := xxhash.New()
	for i, f := range files {
		fmt.Fprintf(sum, "%q %d ", f.Name, f.Size)
		if i >= summarizedContents {
			continue
		}
		if file, err := os.Open(f.Name); err == nil {
			fmt.Fprintln(sum, sampleOf(file, f.Size))
			_ = file.Close()
		}
	}
	return summary{Files: len(files), Hash: sum.Sum64()}
}

// SummarizeInputs returns the summaries of the local inputs that this machine has, by the hash of
// their patterns, or "".
func (hooks) SummarizeInputs(ctx context.Context, input any) string {
	timeout := checkTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/10)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all, began := map[uint64]summary{}, time.Now()
	jsontype.Visit(input, func(in Input) {
		if in.Pattern == "" || in.Listing != "" || strings.Contains(in.Pattern, "://") || len(all) == maxSummaries || ctx.Err() != nil {
			return
		}
		if files, err := Find(ctx, in.Pattern); err == nil {
			s := summarize(files)
			s.Taken = began.UnixMilli()
			all[xxhash.Sum64String(in.Pattern)] = s
		}
	})
	doc, err := json.Marshal(all)
	if err != nil || len(all) == 0 {
		return ""
	}
	return string(doc)
}

// countDiffering returns how many inputs differ from the submitter's, including those of the tables
// that the job reads. found has this worker's files for each input.
func countDiffering(ctx context.Context, source sourceSpec, found [][]listedFile) (n int64) {
	jsontype.Visit(source, func(t Stored) { n = max(n, t.Counters.InputsDiffering) })
	var submitted map[uint64]summary
	headers := worker.AttemptOf(ctx, "Headers").Assignment().Headers
	if json.Unmarshal([]byte(headers[worker.SummaryHeader]), &submitted) != nil {
		return n
	}
	for i, in := range source.Inputs {
		theirs, ok := submitted[xxhash.Sum64String(in.Pattern)]
		if !ok {
			continue
		}
		files, newest := make([]Entry, len(found[i])), int64(0)
		for j, f := range found[i] {
			files[j], newest = Entry{Name: string(f.Name), Size: f.Stamp.Size}, max(newest, f.Stamp.Changed)
		}
		// Files that were written since the submission, such as logs, are not outdated. The clock
		// of a file system may lag by a tick.
		newer := len(files) >= theirs.Files && newest/1e6 >= theirs.Taken-10
		if !newer && summarize(files).Hash != theirs.Hash {
			n++
			sdk.Log(ctx).Warn("this worker's files differ from those that the submitter saw, so the result may be partial or outdated",
				"pattern", in.Pattern, "files", len(files), "submitted", theirs.Files, "machine", machineOf(in.Pattern))
		}
	}
	return n
}

// machineOf returns the name of this machine if path is local.
func machineOf(path string) (name string) {
	if !strings.Contains(path, "://") {
		name, _ = os.Hostname()
	}
	return name
}

func (hooks) CheckResult(
	ctx context.Context, client *sdk.Client, log *slog.Logger, job string, result any, hasData bool,
) error {
	if !hasData && !holdsFiles(reflect.TypeOf(result)) { // other jobs are not worth a request
		return nil
	}
	log = log.With("job", job)
	total := familyCounters(ctx, client, log, job, result)
	if total.InputsDiffering > 0 {
		log.Warn("the workers' input files differ from those that the submitter saw, " +
			"so the result may be partial or outdated; `fanfold job logs` has the patterns")
		total.InputsDiffering = 0
	}
	fieldloss.Log(log, total.Notices())
	return checkMachine(result)
}

// fileTypes caches holdsFiles, which every Await calls.
var fileTypes sync.Map

// holdsFiles reports whether the JSON of a type can contain a File.
func holdsFiles(t reflect.Type) bool {
	holds, ok := fileTypes.Load(t)
	if !ok {
		holds = t != nil && strings.Contains(jsontype.Shape(t), jsontype.Shape(reflect.TypeFor[File]()))
		fileTypes.Store(t, holds)
	}
	return holds.(bool)
}
