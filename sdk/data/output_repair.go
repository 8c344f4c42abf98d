package data

import (
	"context"
	"slices"

	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/notice"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// A request that has been sent cannot be withdrawn. So the upload of a killed or displaced export
// may reach a bucket after this export has written the same part. The last step finds that by the
// part's ETag, and writes the partition again. It must not fail instead: a second attempt of one of
// its own tasks, with the same rows, also changes the ETag in an encrypted bucket.
//
// Conditional uploads would also stop some requests that arrive after the last step. But compatible
// servers variously ignore them, reject them, or discard the whole upload.

// upload is a partition that an export has written.
type upload struct {
	partition dividedPartition
	files     []export.WrittenFile
}

// uploadsOf pairs the partitions with their files. The graphs of release 0.6 pass on no partitions.
func uploadsOf(parts []dividedPartition, files [][]export.WrittenFile) []upload {
	uploads := make([]upload, min(len(parts), len(files)))
	for i := range uploads {
		uploads[i] = upload{partition: parts[i], files: files[i]}
	}
	return uploads
}

// listRepaired lists a scope, after it has written the overwritten partitions again. It writes each
// at most once, because a server may never list the ETags with which it has confirmed the uploads.
func (o *output) listRepaired(ctx context.Context, d export.Destination, scope claim.Scope, uploads []upload,
) (export.Contents, error) {
	for {
		found, err := d.Contents(ctx, scope)
		if err != nil {
			return found, err
		}
		var overwritten []dividedPartition
		overwritten, uploads = findOverwritten(ctx, d, found, uploads)
		if len(overwritten) == 0 {
			return found, nil
		}
		notice.In(ctx).At("output").Add("another upload had replaced a part file, which was written again: "+
			"if an earlier export was not just killed, check that nothing else writes there", 0)
		_, err = inParallel(ctx, overwritten, func(ctx context.Context, p dividedPartition) (struct{}, error) {
			return struct{}{}, o.rewrite(ctx, d, p)
		})
		if err != nil {
			return found, err
		}
	}
}

// findOverwritten separates the partitions that have an overwritten file from the other uploads.
func findOverwritten(ctx context.Context, d export.Destination, found export.Contents, uploads []upload,
) (overwritten []dividedPartition, intact []upload) {
	isOverwritten := func(f export.WrittenFile) bool { return d.IsOverwritten(ctx, found, f) }
	damaged := make([]bool, len(uploads))
	_ = store.Concurrently(len(uploads), func(i int) error {
		damaged[i] = slices.ContainsFunc(uploads[i].files, isOverwritten)
		return nil
	})
	for i, u := range uploads {
		if damaged[i] {
			overwritten = append(overwritten, u.partition)
		} else {
			intact = append(intact, u)
		}
	}
	return overwritten, intact
}

// rewrite writes a partition once more.
func (o *output) rewrite(ctx context.Context, d export.Destination, p dividedPartition) (err error) {
	ctx, p = forLastStep(ctx, d, p)
	if o.directories != nil {
		_, err = o.writeDirectories(ctx, p)
	} else {
		_, err = o.write(ctx, p.partition)
	}
	return err
}

// forLastStep adapts the arguments of the step "write" to the export's last step.
func forLastStep(ctx context.Context, d export.Destination, p dividedPartition) (context.Context, dividedPartition) {
	p.Turn = d.Turn
	p.CopySlow = false            // the last step has no copies, and its checkpoint means that it is complete
	return notice.Collect(ctx), p // the first writing has reported the notices
}
