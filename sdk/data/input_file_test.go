package data_test

import (
	"bytes"
	"compress/gzip"
	"os"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
)

func TestFile_IsDecompressedByItsContent(t *testing.T) {
	var compressed bytes.Buffer
	to := gzip.NewWriter(&compressed)
	_, _ = to.Write([]byte("text"))
	_ = to.Close()
	for name, content := range map[string][]byte{"/a.GZ": compressed.Bytes(), "/plain.gz": []byte("text")} {
		file := data.File{Path: t.TempDir() + name}
		if err := os.WriteFile(file.Path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := file.Bytes(t.Context()); err != nil || string(got) != "text" {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
