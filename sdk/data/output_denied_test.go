package data_test

import (
	"context"
	"io"
	"io/fs"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

// dropBox is a bucket that may be listed and written, but not read.
type dropBox struct{ data.Store }

func (dropBox) Read(context.Context, string, int64, int64) (io.ReadCloser, error) {
	return nil, fs.ErrPermission
}

func TestExport_FailsWithoutPermissionToTakeTurns(t *testing.T) {
	onSite(t, func(s site) {
		dir := texts(s.T, map[string]string{"_SUCCESS": "", "part-00000.txt": "old"})
		data.Register("dropbox", func(string) (data.Store, error) {
			store, err := data.Open(dir)
			return dropBox{store}, err
		})
		wantError(s.T, s.outcome(exportForms["Written"](s, "dropbox://bucket", "new")), "to take turns")
		s.wantText(contents(s.T, dir)["part-00000.txt"], "old")
	}, flatSales)
}
