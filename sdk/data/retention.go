package data

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/sdk"
)

// A job's files are retained for as long as some job holds them:
//
//	jobs/JOB/STEP/part-*                    a table
//	jobs/JOB/STEP/tmp/*                     the intermediate files of a MapReduce
//	jobs/JOB/held/CLUSTER.NAMESPACE.HOLDER  an empty file: job HOLDER needs the files of JOB
//
// Deleting the files of every job that the cluster does not know would be simpler, but would delete
// the files of other clusters and namespaces that share the store. A hold therefore names the
// cluster and namespace that can tell whether its job is gone. The cost is that the holds of a
// decommissioned cluster remain until Forget is called.

const (
	jobsDir = "jobs/"
	heldDir = "held/"
	// maxNesting exceeds the greatest possible depth of child jobs.
	maxNesting = 16
)

// hold identifies a job that needs some files.
type hold struct {
	cluster string
	// namespace is a hash of the namespace's name, which may be long or contain slashes.
	namespace string
	job       string
}

// holdOf returns a job's hold. known is the KnownJobs response that names its cluster and
// namespace.
func holdOf(known *sdk.KnownJobs, job string) hold {
	sum := sha256.Sum256([]byte(known.Namespace))
	return hold{known.ClusterId, hex.EncodeToString(sum[:8]), job}
}

// parseHold parses the base name of a hold file.
func parseHold(name string) (h hold, ok bool) {
	h.cluster, name, _ = strings.Cut(name, ".")
	h.namespace, h.job, _ = strings.Cut(name, ".")
	return h, h.cluster != "" && isJob(h.job)
}

// on returns the name of the file that records this hold on the files of the job owner.
func (h hold) on(owner string) string {
	return jobsDir + owner + "/" + heldDir + h.cluster + "." + h.namespace + "." + h.job
}

func isJob(text string) bool {
	id, err := ulid.ParseStrict(text)
	return err == nil && id != ulid.ULID{}
}

// ownerOf splits a file name into the job whose directory contains it and the rest of the path. job
// is empty if the file is in no job's directory.
func ownerOf(name string) (job, rest string) {
	name, ok := strings.CutPrefix(name, jobsDir)
	if job, rest, inside := strings.Cut(name, "/"); ok && inside && isJob(job) {
		return job, rest
	}
	return "", ""
}

// holdFor records that job holds the files of owner. Its ancestors get holds too, because they
// receive its result and may outlive it.
func holdFor(ctx context.Context, c *sdk.Client, store Store, owner, job string) error {
	for depth := 0; job != "" && depth < maxNesting; depth++ {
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
	_, _ = io.CopyN(io.Discard, file, 1<<10) // only a finished response frees its connection for reuse
	return file.Close()
}

// hold records that the current task's job holds the workspace's files. It is not an error if the
// cluster is too old to support KnownJobs: the first sweep after an upgrade adds the hold.
func (w workspace) hold(ctx context.Context, store Store) error {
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
