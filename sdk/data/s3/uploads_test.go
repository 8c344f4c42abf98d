package s3

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"testing"

	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

// openUpload returns an upload that lacks only its completion.
func openUpload(t *testing.T, s *store, name, content string) blobs.Upload {
	upload, err := s.BeginUpload(t.Context(), name)
	must(t, err)
	must(t, s.SendUpload(t.Context(), &upload, func(to io.Writer) error {
		_, err := io.WriteString(to, content)
		return err
	}))
	return upload
}

func checkUploads(t *testing.T, s *store) {
	const name = "city=New%20York/a"
	for _, content := range []string{"", "rows"} {
		late := openUpload(t, s, name, "late")
		upload := openUpload(t, s, name, content)
		must(t, s.CheckUpload(t.Context(), upload))
		must(t, s.AbortUpload(t.Context(), late))
		must(t, s.AbortUpload(t.Context(), late)) // it has ended
		must(t, s.CompleteUpload(t.Context(), upload))
		for what, err := range map[string]error{
			"the check of an aborted upload":  s.CheckUpload(t.Context(), late),
			"its completion":                  s.CompleteUpload(t.Context(), late),
			"the check of a completed upload": s.CheckUpload(t.Context(), upload),
		} {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: got %v, want fs.ErrNotExist", what, err)
			}
		}
		if got, err := get(t, s, name, ""); string(got) != content || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, content)
		}
	}
}

func TestStore_AnAbortedUploadCannotBeCompleted(t *testing.T) {
	s, _ := behind(t, passAll)
	checkUploads(t, s)
}

func passAll(*fake, http.ResponseWriter, *http.Request) bool { return false }
