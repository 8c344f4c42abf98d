package data

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"slices"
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

// Workers may have an outdated copy of a local input, which would give a partial result. So a job
// fails if its worker lacks a file that the submitter saw. Inputs that only the workers have, and
// files that arrive later, are read. The submitter's summary travels in a header, because in the
// input it would change unique keys.

const (
	maxSummaries = 16
	// summarizedContents is of how many files a summary covers both ends, besides name and size.
	summarizedContents = 64
	// summarizedNames is how many names a summary can tell to be missing among other files.
	summarizedNames = 8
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
	// Names has the hashes of some names, from the last one down at equal distances.
	Names []uint32 `json:"names,omitempty"`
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
	s := summary{Files: len(files), Hash: sum.Sum64()}
	for i := len(files) - 1; i >= 0; i -= (len(files) + summarizedNames - 1) / summarizedNames {
		s.Names = append(s.Names, nameHash(files[i].Name))
	}
	return s
}

func nameHash(name string) uint32 { return uint32(xxhash.Sum64String(name)) }

// isMissingFrom reports whether a worker's files lack one of the summarized ones, or its version.
func (s summary) isMissingFrom(found []listedFile) bool {
	files, names, newest := make([]Entry, len(found)), map[uint32]bool{}, int64(0)
	for i, f := range found {
		files[i] = Entry{Name: string(f.Name), Size: f.Stamp.Size}
		names[nameHash(files[i].Name)] = true
		newest = max(newest, f.Stamp.Changed)
	}
	if len(files) < s.Files || slices.ContainsFunc(s.Names, func(name uint32) bool { return !names[name] }) {
		return true
	}
	// Files that were written since the submission, such as logs, are not outdated. The clock of a
	// file system may lag by a tick.
	written := newest/1e6 >= s.Taken-10
	return len(files) == s.Files && !written && summarize(files).Hash != s.Hash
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

// checkSubmittedFiles fails if this worker lacks files that the submitter saw. found has its files
// for each input.
func checkSubmittedFiles(ctx context.Context, source sourceSpec, found [][]listedFile) error {
	var submitted map[uint64]summary
	headers := worker.AttemptOf(ctx, "Headers").Assignment().Headers
	if json.Unmarshal([]byte(headers[worker.SummaryHeader]), &submitted) != nil {
		return nil
	}
	for i, in := range source.Inputs {
		theirs, ok := submitted[xxhash.Sum64String(in.Pattern)]
		if ok && in.Listing == "" && theirs.isMissingFrom(found[i]) {
			const text = "some of the %d files that the submitter saw for %s are missing or outdated on %s, " +
				"which has %d: update them there, or submit the job again if they were removed on purpose"
			return sdk.Permanent(fmt.Errorf(text, theirs.Files, in.Pattern, machineOf(in.Pattern), len(found[i])))
		}
	}
	return nil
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
