package data

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/sdk"
)

// The files that a job has made stay for as long as a job holds them:
//
//	jobs/JOB/STEP/part-*                    a table
//	jobs/JOB/STEP/tmp/*                     what the tasks of a MapReduce hand to each other
//	jobs/JOB/held/CLUSTER.NAMESPACE.HOLDER  empty: the job HOLDER needs all of that
//
// To remove the files of each job that the cluster does not know would be simpler, and would take those of all others who share the store. So a
// hold says who can tell that its job is gone. The price: the holds of a cluster that is no more stay until somebody calls Forget.

const (
	jobsFolder = "jobs/"
	heldFolder = "held/"
	// nestingMax is more than jobs can lie deep in each other.
	nestingMax = 16
)

// hold is a job that needs files.
type hold struct {
	cluster   string
	namespace string // a hash of it, for a name may be long and have slashes
	job       string
}

// holdOf is that of a job in the namespace that has answered.
func holdOf(known *sdk.KnownJobs, job string) hold {
	sum := sha256.Sum256([]byte(known.Namespace))
	return hold{known.ClusterId, hex.EncodeToString(sum[:8]), job}
}

// parseHold reads the last part of a file's name.
func parseHold(name string) (h hold, ok bool) {
	h.cluster, name, _ = strings.Cut(name, ".")
	h.namespace, h.job, _ = strings.Cut(name, ".")
	return h, h.cluster != "" && isJob(h.job)
}

// on names the hold on the files of a job.
func (h hold) on(owner string) string {
	return jobsFolder + owner + "/" + heldFolder + h.cluster + "." + h.namespace + "." + h.job
}

func isJob(text string) bool {
	id, err := ulid.ParseStrict(text)
	return err == nil && id != ulid.ULID{}
}

// ownerOf is the job in whose folder a name is, and what follows; "": of none.
func ownerOf(name string) (job, rest string) {
	name, ok := strings.CutPrefix(name, jobsFolder)
	if job, rest, inside := strings.Cut(name, "/"); ok && inside && isJob(job) {
		return job, rest
	}
	return "", ""
}

// holdFor has a job hold the files of owner, and with it the jobs of which it is a step: they get its result, and may outlive it.
func holdFor(ctx context.Context, c *sdk.Client, store Store, owner, job string) error {
	for depth := 0; job != "" && depth < nestingMax; depth++ {
		known, err := c.KnownJobs(ctx, job)
		switch {
		case err != nil:
			return err
		case len(known.Jobs) == 0 && depth == 0:
			return fmt.Errorf("job %s in namespace %s: %w", job, known.Namespace, sdk.ErrNotFound)
		case len(known.Jobs) == 0:
			return nil
		}
		name := holdOf(known, job).on(owner)
		if err = exists(ctx, store, name); errors.Is(err, fs.ErrNotExist) {
			err = write(ctx, store, name, nil, true)
		}
		if err != nil {
			return err
		}
		job = known.Jobs[0].PartOf
	}
	return nil
}

func exists(ctx context.Context, store Store, name string) error {
	file, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return err
	}
	return file.Close()
}

// hold has the job of a task hold the files of the work. A cluster that does not answer the question, being older, is no reason to fail: the first
// sweep that gets an answer makes up for it.
func (w work) hold(ctx context.Context, store Store) error {
	owner, _ := ownerOf(w.Dir)
	err := holdFor(ctx, sdk.ClientOf(ctx), store, owner, sdk.Info(ctx).Job)
	if errors.Is(err, errors.ErrUnsupported) {
		sdk.Log(ctx).Warn("the job's files are not yet registered with it", "error", err.Error())
		return nil
	}
	return err
}

// KeepFor keeps the table for as long as the given job, in the client's namespace, exists. It
// implements [sdk.External], so the SDK calls it for a job that is submitted with the table, or
// whose tasks receive or return it. Call it yourself if a job gets the table another way, such as
// in a signal, and waits before reading it.
func (t Stored) KeepFor(ctx context.Context, c *sdk.Client, job string) error {
	owner, _ := ownerOf(t.Dir)
	if owner == "" || owner == job || len(t.Parts) == 0 {
		return nil
	}
	store, err := openStore(t.Store)
	if err == nil {
		err = exists(ctx, store, t.Parts[0].Name)
	}
	if err == nil {
		err = holdFor(ctx, c, store, owner, job)
	}
	if err != nil {
		return fmt.Errorf("keep the table of job %s: %w", owner, err)
	}
	return nil
}
