package s3

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

// openUpload returns a writer that lacks only its Commit.
func openUpload(t *testing.T, s *store, name string) data.Writer {
	w, err := s.Create(t.Context(), name)
	must(t, err)
	t.Cleanup(w.Abort)
	_, err = w.Write([]byte("late"))
	must(t, err)
	must(t, w.(blobs.Uploader).Upload())
	return w
}

func checkWithdrawal(t *testing.T, s *store) {
	outside := *s
	outside.prefix = "outside/"
	openUpload(t, &outside, "a")
	names := []string{"city=New%20York/a", "withdrawn"}
	writers := []data.Writer{openUpload(t, s, names[0]), openUpload(t, s, names[1])}
	uploads, err := s.Uploads(t.Context())
	must(t, err)
	if len(uploads) != len(names) {
		t.Fatalf("the uploads are %v, want %q", uploads, names)
	}
	for _, upload := range slices.Concat(uploads, uploads) { // the second time they have ended
		must(t, s.Withdraw(t.Context(), upload))
	}
	for i, w := range writers {
		committed := w.Commit(true)
		if _, err := get(t, s, names[i], ""); committed == nil || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the commit returned %v, and a read %v", names[i], committed, err)
		}
	}
}

func TestStore_AWithdrawnUploadCannotBeCommitted(t *testing.T) {
	for _, isMinIO := range []bool{false, true} {
		t.Run(fmt.Sprint("MinIO=", isMinIO), func(t *testing.T) {
			s, _ := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
				query := r.URL.Query()
				switch {
				case isMinIO && query.Has("uploads") && query.Get("prefix") != "":
					fmt.Fprint(w, "<ListMultipartUploadsResult/>")
					return true
				case r.Method == http.MethodHead: // the fake would find an object
					return refuse(w, http.StatusNotFound, "NotFound")
				}
				return false
			})
			checkWithdrawal(t, s)
		})
	}
}

func checkEmptyUpload(t *testing.T, s *store) {
	w, err := s.Create(t.Context(), "empty")
	must(t, err)
	must(t, w.(blobs.Uploader).Upload())
	must(t, w.Commit(true))
	if content, err := get(t, s, "empty", ""); err != nil || len(content) > 0 {
		t.Errorf("read %q, %v", content, err)
	}
}

func TestStore_WritesAnEmptyFileIfTheServerRejectsAnEmptyPart(t *testing.T) {
	s, f := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
		return r.URL.Query().Has("partNumber") && refuse(w, http.StatusBadRequest, "EntityTooSmall")
	})
	checkEmptyUpload(t, s)
	if len(f.uploads) > 0 {
		t.Error("the upload is still open")
	}
}
