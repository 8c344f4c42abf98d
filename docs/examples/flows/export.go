package flows

import (
	"context"
	"os"
	"path/filepath"

	"github.com/fanfold/fanfold/sdk"
)

// MakeDir creates a scratch directory, and RemoveDir deletes it.
var (
	MakeDir = sdk.NewTask("export.make-dir", func(_ context.Context, parent string) (string, error) {
		return os.MkdirTemp(parent, "export")
	})
	RemoveDir = sdk.NewTask("export.remove-dir", func(_ context.Context, dir string) (string, error) {
		return "", os.RemoveAll(dir)
	})
	UndoMakeDir = sdk.NewTask("export.undo-make-dir", func(_ context.Context, u sdk.Undo[string, string]) (string, error) {
		if u.Out == nil {
			return "", nil
		}
		return "", os.RemoveAll(*u.Out)
	})
)

// Upload stands in for an external system.
var Upload = func(_ context.Context, file string) (url string, err error) { return "https://example.org/export", nil }

// Publish writes a report into the directory and uploads it.
var Publish = sdk.NewTask("export.publish", func(ctx context.Context, dir string) (string, error) {
	file := filepath.Join(dir, "report.csv")
	if err := os.WriteFile(file, []byte("total\n42\n"), 0o600); err != nil {
		return "", sdk.Permanent(err)
	}
	return Upload(ctx, file)
})

// Export removes its scratch directory however the job ends.
var Export = sdk.NewWorkflow("export", func(parent sdk.Ref[string]) sdk.Ref[string] {
	dir := sdk.Then(parent, sdk.WithUndo(MakeDir, UndoMakeDir))
	sdk.Finally(dir, RemoveDir)
	return sdk.Then(dir, Publish)
})
