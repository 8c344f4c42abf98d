package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// mailbox is a directory that stands in for a mail provider.
type mailbox string

// send writes a message to a file, unless there is one with the same idempotency key.
func (m mailbox) send(key, to, subject, body string) (id string, err error) {
	if err := os.MkdirAll(string(m), 0o700); err != nil {
		return "", err
	}
	draft, err := os.CreateTemp(string(m), ".draft")
	if err != nil {
		return "", err
	}
	defer os.Remove(draft.Name())
	_, err = fmt.Fprintf(draft, "To: %s\nSubject: %s\n\n%s\n", to, subject, body)
	if err := errors.Join(err, draft.Close()); err != nil {
		return "", err
	}
	id = fmt.Sprintf("%.16x", sha256.Sum256([]byte(key)))
	// A hard link appears whole or not at all, and replaces nothing.
	if err := os.Link(draft.Name(), filepath.Join(string(m), id+".txt")); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return id, nil
}
