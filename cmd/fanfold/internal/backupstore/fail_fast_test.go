package backupstore

import (
	"os"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

// impatientStore records the call of FailFast.
type impatientStore struct {
	data.Store
	failsFast bool
}

func (s *impatientStore) FailFast() { s.failsFast = true }

func TestOpen_DoesNotWaitForABucket(t *testing.T) {
	bucket := new(impatientStore)
	data.Register("impatient", func(string) (data.Store, error) { return bucket, nil })
	if _, _, err := Open("impatient://bucket/"); err != nil || !bucket.failsFast {
		t.Errorf("the bucket fails fast: %v; %v", bucket.failsFast, err)
	}

	// Opening makes no request.
	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	store, err := data.Open("s3://bucket/")
	if _, ok := store.(failFaster); !ok || err != nil {
		t.Errorf("the S3 store has no method FailFast: %v", err)
	}
}
