package mapreduce

import (
	"strings"
	"testing"
)

func TestMarkers_MatchWhatTheWorkersOfRelease05Write(t *testing.T) {
	const unshared = "set FANFOLD_DATA, for all workers, to a folder or bucket that they share"
	for marker, written := range map[string]string{
		StoreVariable:     unshared,
		StoreAdvice:       unshared,
		CredentialsAdvice: "check the AWS credentials and settings: s3://bucket",
		UnverifiedCopy:    "or this worker has a copy with another modification time: submit the job again",
		SourceExample:     `{"inputs":[{"pattern":"/path/to/files/*"}]}`,
	} {
		if !strings.Contains(written, marker) {
			t.Errorf("%q is not in %q", marker, written)
		}
	}
}
