package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// Read passes a file's header and decoded content to take. A failure of the store is never reported
// as corruption.
func (v *Vault) Read(ctx context.Context, name string, kind backup.Kind, take func(backup.Header, io.Reader) error) error {
	err := v.read(ctx, name, func(f io.Reader) error {
		h, content, err := kind.NewReader(f, v.Key)
		if err != nil {
			return err
		}
		return take(h, content)
	})
	if code, _ := exit.Of(err); code == exit.Failure && corrupt(err) {
		return fmt.Errorf("%s: %w", v.Path(name), err)
	}
	return err
}

// read opens a file and passes it to decode. If the store fails, read returns that error instead of
// decode's, because an interrupted download looks like a truncated file to a decoder.
func (v *Vault) read(ctx context.Context, name string, decode func(io.Reader) error) error {
	f, err := v.store.Read(ctx, name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return exit.With(exit.Usage, "", err)
	}
	if err == nil {
		defer f.Close()
		stream := &recordingReader{Reader: f}
		if err := decode(stream); err == nil || stream.err == nil {
			return err
		}
		err = stream.err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	code := exit.Failure
	if errors.Is(err, fs.ErrPermission) {
		code = exit.Denied
	}
	return exit.With(code, "keep the file, and try again when it can be read", fmt.Errorf("cannot read %s: %w", v.Path(name), err))
}

// recordingReader records read errors other than io.EOF.
type recordingReader struct {
	io.Reader
	err error
}

func (r *recordingReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// corrupt reports whether err means that a file was read but is damaged or needs another key.
func corrupt(err error) bool {
	return errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrKey)
}

// transient reports whether err is a temporary failure of a bucket or node.
func transient(err error) bool {
	var failure interface{ Temporary() bool }
	code, _ := exit.Of(err)
	return code == exit.Unavailable || errors.As(err, &failure) && failure.Temporary()
}
