package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file stores named connection settings for clusters, like the contexts
// of kubectl. The command line, the Go SDK and the Python SDK share one [ContextFile] of them.

// Context holds the connection settings for one cluster.
type Context struct {
	Address string `json:"address"`       // comma-separated node addresses
	TLS     string `json:"tls,omitempty"` // certificate directory, or ""
	Token   string `json:"token,omitempty"`
}

// ContextFile is the contents of the contexts file.
type ContextFile struct {
	Format   int                `json:"format"`
	Current  string             `json:"current,omitempty"` // the default context, or ""
	Contexts map[string]Context `json:"contexts"`
}

const (
	contextsFormat = 1
	// ContextsVariable is the environment variable that overrides the file's path.
	ContextsVariable = "FANFOLD_CONTEXTS"
)

// ContextsPath returns the path of the contexts file, which need not exist.
func ContextsPath() (string, error) {
	if path := os.Getenv(ContextsVariable); path != "" {
		return path, nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("cannot locate the contexts file: %w; set %s to its path", err, ContextsVariable)
	}
	return filepath.Join(dir, "fanfold", "contexts.json"), nil
}

// ReadContexts reads the contexts file. A missing file counts as empty.
func ReadContexts() (ContextFile, error) {
	f := ContextFile{Format: contextsFormat, Contexts: map[string]Context{}}
	path, err := ContextsPath()
	if err != nil {
		return f, err
	}
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&f); err != nil {
		return f, fmt.Errorf("%s: %w: fix the file, or delete it and set the contexts again", path, err)
	}
	if f.Format != contextsFormat {
		return f, fmt.Errorf("%s has format %d, but this version reads format %d", path, f.Format, contextsFormat)
	}
	if f.Contexts == nil {
		f.Contexts = map[string]Context{}
	}
	return f, nil
}

// Encode returns the content of the file.
func (f ContextFile) Encode() ([]byte, error) {
	content, err := json.MarshalIndent(f, "", "  ")
	return append(content, '\n'), err
}

// Get returns the context with the given name.
func (f ContextFile) Get(name string) (Context, error) {
	c, ok := f.Contexts[name]
	if ok {
		return c, nil
	}
	names := slices.Sorted(maps.Keys(f.Contexts))
	if len(names) == 0 {
		return c, fmt.Errorf("there is no context %q, and none is defined: create it with `fanfold context set %s --address host:port`", name, name)
	}
	return c, fmt.Errorf("there is no context %q; the defined contexts are %s", name, strings.Join(names, ", "))
}
