package mapreduce

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/oklog/ulid/v2"
)

// This file knows the names that Fanfold writes in a data store, so that only those are deleted.
//
// A store also has the user's inputs and outputs, so a file's directory does not show who owns it.
// Only its whole name does:
//
//	jobs/JOB/STEP/part-N-FENCE              a part of a table
//	jobs/JOB/STEP/skipped-HEX.jsonl         its bad records
//	jobs/JOB/STEP/inputs                    the inputs that its export may not replace
//	jobs/JOB/STEP/notices                   its notices, and those of the tables upstream
//	jobs/JOB/STEP/scan-N, tmp/...           the intermediate files of a MapReduce
//	jobs/JOB/map/in/HASH, map/out/FENCE     the inputs and reports of `fanfold map --remote`
//	jobs/JOB/files/N, files/names           the files that `fanfold mapreduce --remote` ships
//	jobs/JOB/large/SHA256                   an empty file: the job has this large value
//	jobs/JOB/held/CLUSTER.NAMESPACE.HOLDER  an empty file: job HOLDER needs the files of JOB
//	reuse/NAME/HASH, HASH-ULID, settings    a cache
//	large/DAYS/SHA256                       a large value
//	exports/DATE/HASH-HASH                  the job that has last exported to some directories
//
// A new kind of file needs a form here, or it is never deleted. No form may be removed, because
// stores keep the files of earlier releases.

// The top-level directories of a store.
const (
	JobsDir    = "jobs/"
	CacheDir   = "reuse/"
	LargeDir   = "large/"
	ExportsDir = "exports/"
)

const heldDir = "held/"

// A store in a directory writes a file as TempPrefix, the first TempNameLen characters of its base
// name, a dash and a number, and then renames it. A killed process leaves that file behind.
const (
	TempPrefix  = ".new-"
	TempNameLen = 40
)

const (
	anyULID = `(?i:[0-7][0-9a-hjkmnp-tv-z]{25})`
	jobDir  = JobsDir + anyULID + `/`
	// Before release 0.5, a step's directory had no suffix.
	stepDir = jobDir + `(only|[0-9a-f]{8})(-scans|-[0-9a-f]{1,16})?/`
	// A fencing token has a log index above its lowest 20 bits.
	fence = `[0-9a-f]{6,16}`
	hash  = `[0-9a-f]{32}`
)

// forms lists the files of all releases as regular expressions.
var forms = []struct {
	dir, base string
	// shortened matches the first TempNameLen characters of a base name that is longer.
	shortened string
}{
	{dir: stepDir, base: `part-\d{3,}-` + fence + `|skipped(-` + fence + `)?\.jsonl|inputs|notices|scan-\d+`},
	{dir: stepDir + `tmp/`, base: `job|(plan|runs)-` + fence + `(\.copy)?|again-\d+(-[0-9a-f]{8})?`},
	{dir: stepDir + `tmp/`, base: `run-\d+-` + fence + `(-\d+)?|skipped-\d+-` + fence},
	{dir: jobDir + `map/in/`, base: hash},
	{dir: jobDir + `map/out/`, base: `[0-9a-f]{16}`},
	{dir: jobDir + `files/`, base: `0|[1-9]\d{0,4}|names`},
	{dir: jobDir + LargeDir, base: `[0-9a-f]{64}`, shortened: `[0-9a-f]{40}`},
	{dir: jobDir + heldDir, base: `[^./]+\.[0-9a-f]{16}\.` + anyULID, shortened: `[0-9a-f]+\.[0-9A-Za-z.]+`},
	{dir: CacheDir + `([^/]*/)?`, base: `settings|` + hash + `(-` + anyULID + `)?`, shortened: hash + `-[0-9a-z]{7}`},
	{dir: LargeDir + `[1-9]\d{0,5}/`, base: `[0-9a-f]{64}`, shortened: `[0-9a-f]{40}`},
	{dir: ExportsDir + `\d{4}-\d\d-\d\d/`, base: `[0-9a-f]{16}-[0-9a-f]{16}`},
}

// compiledForm matches the two halves of a name. One expression for all names would be several
// times slower, and a sweep checks every file in the store.
type compiledForm struct{ dir, base *regexp.Regexp }

// The expressions are compiled on first use, so that they do not slow every command's start.
var (
	compiledForms = sync.OnceValue(func() (all []compiledForm) {
		for _, f := range forms {
			temp := f.base
			if f.shortened != "" {
				temp += "|" + f.shortened
			}
			base := f.base + `|` + regexp.QuoteMeta(TempPrefix) + `(` + temp + `)-\d+`
			all = append(all, compiledForm{dir: whole(f.dir), base: whole(base)})
		}
		return all
	})
	ownDir = sync.OnceValue(func() *regexp.Regexp {
		return whole(jobDir + `(held/|files/|large/|map/(in/|out/)?)?|` + stepDir + `(tmp/)?`)
	})
)

func whole(expression string) *regexp.Regexp { return regexp.MustCompile(`^(` + expression + `)$`) }

// IsOwnFile reports whether Fanfold writes files of this name.
func IsOwnFile(name string) bool {
	dir, base := path.Split(name)
	return slices.ContainsFunc(compiledForms(), func(f compiledForm) bool {
		return f.base.MatchString(base) && f.dir.MatchString(dir)
	})
}

// IsJobDir reports whether Fanfold creates this directory for a job. name ends in a slash.
func IsJobDir(name string) bool { return ownDir().MatchString(name) }

// JobDir returns the directory of a job.
func JobDir(job string) string { return JobsDir + job + "/" }

// OwnerOf returns the job whose directory contains a name, or "".
func OwnerOf(name string) string {
	name, ok := strings.CutPrefix(name, JobsDir)
	if job, _, inside := strings.Cut(name, "/"); ok && inside && isJob(job) {
		return job
	}
	return ""
}

func isJob(text string) bool {
	id, err := ulid.ParseStrict(text)
	return err == nil && id != ulid.ULID{}
}

// Hold identifies a job that needs some files.
type Hold struct {
	Cluster string
	// Namespace is a hash of the namespace's name, which may be long or contain slashes.
	Namespace string
	Job       string
}

// On returns the name of the file that records this hold on the files of the job owner.
func (h Hold) On(owner string) string {
	return JobDir(owner) + heldDir + h.Cluster + "." + h.Namespace + "." + h.Job
}

// ParseHold returns the hold that a file records, if it records one.
func ParseHold(name string) (h Hold, ok bool) {
	base, held := strings.CutPrefix(name, JobDir(OwnerOf(name))+heldDir)
	if !held || !IsOwnFile(name) {
		return Hold{}, false
	}
	h.Cluster, base, _ = strings.Cut(base, ".")
	h.Namespace, h.Job, _ = strings.Cut(base, ".")
	return h, h.Cluster != "" && isJob(h.Job)
}
