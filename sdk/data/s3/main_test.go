package s3

import (
	"os"
	"strings"
	"testing"
)

// TestMain keeps every test away from the machine's AWS configuration and metadata service, and
// from AWS itself. A test that needs an endpoint replaces these settings with its own mock.
func TestMain(m *testing.M) {
	if os.Getenv(workerVariable) != "" { // started by a test, with the environment of that test
		runWorker()
		return
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	os.Setenv("AWS_ENDPOINT_URL", "disabled") // not a URL, so opening a store fails
	m.Run()
}
