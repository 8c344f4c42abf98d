package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Content has the files of one partition.
type Content struct {
	// Names are relative to the destination.
	Names []string
	// Write produces the file Names[i]. Each call must have a greater i than the one before.
	Write func(i int, to io.Writer) error
	// Free may be nil.
	Free func()
}

// A Partition reads some rows of the table, and can do so again.
type Partition func(context.Context) (Content, error)

// use calls f with the partition's content.
func (p Partition) use(ctx context.Context, f func(Content) error) error {
	content, err := p(ctx)
	if content.Free != nil {
		defer content.Free()
	}
	if err != nil {
		return err
	}
	return f(content)
}

// File is a file of an export. If it has neither Hidden nor Upload, its store cannot stage it.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// Hidden is the file's name until it is published, in a directory.
	Hidden string `json:"hidden,omitempty"`
	// Upload is the ID of its upload in a bucket, and Chunks are store.Upload.Chunks.
	Upload string   `json:"upload,omitempty"`
	Chunks []string `json:"chunks,omitempty"`
}

func (f File) upload() store.Upload {
	return store.Upload{Name: f.Name, ID: f.Upload, Chunks: f.Chunks}
}

func (f File) isUpload() bool { return f.Upload != "" }

func (f File) isUnstaged() bool { return f.Hidden == "" && !f.isUpload() }

// Staged has the files that one attempt has written for a partition. The zero value has no owner, so
// the partition is yet to be staged.
type Staged struct {
	Owner string `json:"owner"` // its ID
	// Record is the name of the claim.UploadRecord, if there are uploads.
	Record string `json:"record,omitempty"`
	Files  []File `json:"files"`
}

// Stage writes a partition out of sight. If the store cannot do that, it only encodes the rows, so
// that a value which the layout cannot hold is still found before anything changes.
func (d Destination) Stage(ctx context.Context, p Partition) (Staged, error) {
	s := Staged{Owner: d.Claim.Owner.ID}
	err := p.use(ctx, func(content Content) error {
		s.Files = filesOf(content)
		if err := d.beginUploads(ctx, &s); err != nil {
			return err
		}
		for i := range s.Files {
			if err := d.stageFile(ctx, &s.Files[i], content, i); err != nil {
				return d.writeError(s.Files[i].Name, err)
			}
		}
		return context.Cause(ctx) // another copy of the task may have won
	})
	if err != nil {
		cleanUp(ctx, func(ctx context.Context) { d.unstage(ctx, s) })
		return Staged{}, err
	}
	return s, nil
}

func filesOf(content Content) []File {
	files := make([]File, len(content.Names))
	for i, name := range content.Names {
		files[i].Name = name
	}
	return files
}

func (d Destination) writeError(name string, err error) error {
	return fmt.Errorf("write %s: %w", store.PathIn(d.Folder, name), err)
}

// beginUploads begins and records all uploads at once, because a record for each would be a request.
func (d Destination) beginUploads(ctx context.Context, s *Staged) error {
	bucket, ok := d.Store.(store.Stager)
	if !ok || len(s.Files) == 0 {
		return nil
	}
	// An upload whose ID is lost can never be aborted, so a cancellation waits for the answers.
	answered, cancel := withGrace(ctx, cleanupGrace)
	defer cancel()
	uploads := make([]store.Upload, len(s.Files))
	err := store.Concurrently(len(s.Files), func(i int) (err error) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		uploads[i], err = bucket.BeginUpload(answered, s.Files[i].Name)
		s.Files[i].Upload = uploads[i].ID
		return err
	})
	if errors.Is(err, errors.ErrUnsupported) && !slices.ContainsFunc(s.Files, File.isUpload) {
		return nil
	} else if err != nil {
		return err
	}
	s.Record = d.Claim.NewRecordName()
	return d.Claim.RecordUploads(answered, s.Record, uploads)
}

// stageFile writes the file i of some content, and completes f.
func (d Destination) stageFile(ctx context.Context, f *File, content Content, i int) error {
	write := func(to io.Writer) (err error) {
		f.Size, err = content.copyTo(ctx, i, to)
		return err
	}
	switch {
	case f.isUpload():
		upload := f.upload()
		err := d.Store.(store.Stager).SendUpload(ctx, &upload, write)
		f.Chunks = upload.Chunks
		if errors.Is(err, errors.ErrUnsupported) { // the record still has it, so it will be aborted
			f.Upload = ""
			return nil
		}
		return err
	case d.isLocal():
		f.Hidden = stagedName(f.Name, d.Claim.Owner)
		return d.create(ctx, f.Hidden, write, func(commit func() error) error { return commit() })
	}
	return write(io.Discard)
}

// create writes a file atomically. guard calls the function that commits it.
func (d Destination) create(ctx context.Context, name string, write func(io.Writer) error,
	guard func(commit func() error) error,
) error {
	file, err := store.CreateDurable(ctx, d.Store, name)
	if err != nil {
		return err
	}
	defer file.Abort()
	if err := write(file); err != nil {
		return err
	}
	return guard(func() error { return file.Commit(true) })
}

// copyTo writes the file i, and returns its size. A failure of the store takes precedence over what
// Write has made of it, because it must not look like a bad row, which no retry could fix.
func (c Content) copyTo(ctx context.Context, i int, to io.Writer) (int64, error) {
	counted := &countedWriter{ctx: ctx, to: to}
	err := c.Write(i, counted)
	return counted.size, cmp.Or(counted.err, err)
}

// countedWriter counts the bytes written, keeps its first error, and fails once ctx is done.
type countedWriter struct {
	ctx  context.Context
	to   io.Writer
	size int64
	err  error
}

func (w *countedWriter) Write(b []byte) (n int, _ error) {
	if w.err = cmp.Or(w.err, context.Cause(w.ctx)); w.err == nil {
		n, w.err = w.to.Write(b)
	}
	w.size += int64(n)
	return n, w.err
}

// isIntact reports whether the export can still publish what was staged. A fork must not use the
// files of the original job, which may be retried or aborted at any time.
func (d Destination) isIntact(ctx context.Context, s Staged) (bool, error) {
	if s.Owner != d.Claim.Owner.ID {
		return false, nil
	}
	// The record tells of an abort by another export even if the policy forbids CheckUpload.
	if s.Record != "" {
		if found, err := store.HasFile(ctx, d.Store, s.Record); !found {
			return false, err
		}
	}
	err := store.Concurrently(len(s.Files), func(i int) error { return d.checkStaged(ctx, s.Files[i]) })
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (d Destination) checkStaged(ctx context.Context, f File) (err error) {
	if f.Hidden != "" {
		_, err = os.Stat(store.PathIn(d.Folder, f.Hidden))
	} else if bucket, ok := d.Store.(store.Stager); ok && f.isUpload() {
		err = bucket.CheckUpload(ctx, f.upload())
		if errors.Is(err, fs.ErrPermission) { // publishing it will tell
			return nil
		}
	}
	return err
}
