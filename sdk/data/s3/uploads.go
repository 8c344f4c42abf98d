package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

// maxUploadPages limits a listing of uploads. A page has up to 1,000.
const maxUploadPages = 100

var _ blobs.Withdrawer = (*store)(nil)

// Uploads returns the incomplete multipart uploads below the store's prefix.
func (s *store) Uploads(ctx context.Context) ([]blobs.Upload, error) {
	uploads, err := s.listUploads(ctx, s.prefix)
	if err != nil || len(uploads) > 0 || s.prefix == "" {
		return uploads, err
	}
	// MinIO takes a prefix for a whole key, but lists all uploads if there is no prefix.
	uploads, err = s.listUploads(ctx, "")
	if errors.Is(err, fs.ErrPermission) { // a policy may allow only the prefix
		return nil, nil
	}
	return uploads, err
}

// listUploads asks for the uploads with a prefix, and returns those of them that are in the store.
func (s *store) listUploads(ctx context.Context, prefix string) (uploads []blobs.Upload, _ error) {
	// The keys are not requested URL-encoded, because SeaweedFS claims to encode them and does not.
	in := &s3.ListMultipartUploadsInput{Bucket: &s.bucket, Prefix: &prefix}
	for range maxUploadPages {
		var page *s3.ListMultipartUploadsOutput
		err := s.do(ctx, "list the uploads in", prefix, func(c *s3.Client, options option) (err error) {
			page, err = c.ListMultipartUploads(ctx, in, options)
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, upload := range page.Uploads {
			if name, ok := strings.CutPrefix(aws.ToString(upload.Key), s.prefix); ok {
				uploads = append(uploads, blobs.Upload{Name: name, ID: aws.ToString(upload.UploadId)})
			}
		}
		if !aws.ToBool(page.IsTruncated) {
			return uploads, nil
		}
		in.KeyMarker = page.NextKeyMarker
		in.UploadIdMarker = page.NextUploadIdMarker
	}
	return nil, fmt.Errorf("s3://%s/%s has more than %d pages of incomplete uploads", s.bucket, prefix, maxUploadPages)
}

// Withdraw aborts a multipart upload.
func (s *store) Withdraw(ctx context.Context, upload blobs.Upload) error {
	return s.abort(ctx, s.prefix+upload.Name, upload.ID)
}

func (s *store) abort(ctx context.Context, key, id string) error {
	in := &s3.AbortMultipartUploadInput{Bucket: &s.bucket, Key: &key, UploadId: &id}
	err := s.do(ctx, "abort", key, func(c *s3.Client, options option) error {
		_, err := c.AbortMultipartUpload(ctx, in, options)
		return err
	})
	if failed, ok := errors.AsType[*requestError](err); ok && failed.code == "NoSuchUpload" {
		return nil
	}
	return err
}
