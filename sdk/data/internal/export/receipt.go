package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// The upload of a killed or displaced export may reach a bucket after a later export has written
// the same part. If it arrives before the last step of the later export, that export fails. It must
// not write the part again, since an export without a turn cannot tell that it is the later. For a
// request that arrives after the last step, see late.go.

// Receipt identifies what an export has uploaded to a bucket. It is zero for a file in a directory,
// and for one that a worker of release 0.7 has written.
type Receipt struct {
	ETag string `json:"etag"`
	Sum  uint64 `json:"sum,string"` // XXH64 of the content
}

// verify fails unless a part is still the one that the export has written.
func (d Destination) verify(ctx context.Context, found Contents, f WrittenFile) error {
	size, exists := found.sizes[f.Name]
	bucket, isBucket := d.Store.(store.ConditionalStore)
	switch hasReceipt := isBucket && f.Receipt.ETag != ""; {
	case !exists, size != f.Size && !hasReceipt:
		return d.missing(f.Name)
	case size != f.Size:
		return d.overwritten(ctx, f.Name)
	case !hasReceipt, found.etags[f.Name] == f.Receipt.ETag:
		return nil
	}
	same, err := hasContent(ctx, bucket, f.Name, f.Receipt)
	if errors.Is(err, fs.ErrPermission) { // the exports of release 0.7 needed no permission to read
		fieldloss.In(ctx).At("output").Add("the ETag of a part file has changed, so another upload may have replaced it: "+
			"run the export again, with permission to read its destination", 0)
		return nil
	}
	if err == nil && !same {
		return d.overwritten(ctx, f.Name)
	}
	return err
}

// hasContent reports whether an object that is listed with another ETag has the content of a receipt.
// A server may spell ETags differently in its listings. And in an encrypted bucket, a second attempt
// at the same part gives the same bytes a new ETag.
func hasContent(ctx context.Context, bucket store.ConditionalStore, name string, r Receipt) (bool, error) {
	first, err := bucket.ReadIfMatch(ctx, name, r.ETag, 0, 1)
	if err == nil {
		return true, first.Close()
	}
	file, err := bucket.Read(ctx, name, 0, -1)
	if err != nil {
		return false, err
	}
	defer file.Close()
	sum := xxhash.New()
	_, err = io.Copy(sum, file)
	return sum.Sum64() == r.Sum, err
}

// overwritten returns the error for a replaced part. A lost turn comes first, because it tells the
// user, and `fanfold mapreduce`, that the other rows are the newer ones.
func (d Destination) overwritten(ctx context.Context, name string) error {
	if err := d.CheckTurn(ctx); err != nil {
		return err
	}
	return sdk.Permanent(fmt.Errorf("another export, perhaps a killed one, has replaced %s after this one wrote it: "+
		"check that nothing else writes there, and start a new export", store.PathIn(d.Folder, name)))
}
