//go:build full

package s3

import (
	"errors"
	"os"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

func TestSeaweedFS(t *testing.T) {
	s := startSeaweed(t)
	t.Run("store", func(t *testing.T) { checkStore(t, s) })
	t.Run("changed object", func(t *testing.T) { checkChange(t, s) })
	t.Run("uploads", func(t *testing.T) { checkUploads(t, s) })
	t.Run("three workers, one killed", func(t *testing.T) { checkJob(t, s) })
	t.Run("wrong secret", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
		if _, err := data.Find(t.Context(), "s3://bucket/*"); !errors.Is(err, os.ErrPermission) {
			t.Error(err)
		}
	})
}
