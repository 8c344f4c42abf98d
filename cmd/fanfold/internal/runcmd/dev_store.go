package runcmd

import (
	"os"
	"path/filepath"

	"github.com/fanfold/fanfold/sdk/data"
)

// useTemporaryStore makes this process and its children write map-reduce files under dir, so that
// they are removed with the cluster. The SDK takes the store's address only from the environment.
func useTemporaryStore(dir string) (restore func() error, err error) {
	old, set := os.LookupEnv(data.AddressVariable)
	return func() error {
		if set {
			return os.Setenv(data.AddressVariable, old)
		}
		return os.Unsetenv(data.AddressVariable)
	}, os.Setenv(data.AddressVariable, filepath.Join(dir, "files"))
}
