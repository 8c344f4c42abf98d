package sdk

import (
	"cmp"
	"os"
	"strings"

	"github.com/fanfold/fanfold/sdk/api/wire/contexts"
)

// The environment variables that FromEnv and the command line read.
const (
	addressVariable      = "FANFOLD_ADDR"
	certificatesVariable = "FANFOLD_TLS"
	contextVariable      = "FANFOLD_CONTEXT"
	tokenVariable        = "FANFOLD_TOKEN"
)

// FromEnv returns a client configuration from the environment variables that the command line uses:
//
//   - FANFOLD_ADDR: comma-separated node addresses.
//   - FANFOLD_TLS: the directory with the client's certificates.
//   - FANFOLD_TOKEN: the API token.
//   - FANFOLD_CONTEXT: a cluster saved with `fanfold context set`, used if FANFOLD_ADDR is not set.
//
// If none is set, the client connects to 127.0.0.1:7400. The caller may set the other fields. A
// client never reads the environment by itself.
//
//	client, err := sdk.NewClient(sdk.FromEnv())
func FromEnv() ClientConfig {
	cfg := ClientConfig{Certificates: os.Getenv(certificatesVariable), Token: os.Getenv(tokenVariable)}
	list := os.Getenv(addressVariable)
	if name := os.Getenv(contextVariable); list == "" && name != "" {
		file, err := contexts.Read()
		if err == nil {
			var kept contexts.Context
			if kept, err = file.Get(name); err == nil {
				list = kept.Address
				cfg.Certificates = cmp.Or(cfg.Certificates, kept.TLS)
				cfg.Token = cmp.Or(cfg.Token, kept.Token)
			}
		}
		cfg.source, cfg.sourceErr = contextVariable, err
	} else if list != "" {
		cfg.source = addressVariable
	}
	if list == "" {
		return cfg
	}
	cfg.Addresses = strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	if len(cfg.Addresses) == 0 {
		cfg.Addresses = []string{list} // let NewClient reject it
	}
	return cfg
}
