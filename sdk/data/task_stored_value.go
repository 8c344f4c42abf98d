package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// storedValue is a JSON value that one task passes to another. A small value is inline and travels
// through the cluster's log. A larger one is in the store, in two copies, because it cannot be
// recomputed.
type storedValue struct {
	Inline json.RawMessage `json:"inline,omitempty"`
	File   string          `json:"file,omitempty"`
	From   int64           `json:"from,omitempty"`
	Size   int64           `json:"size,omitempty"`
	Check  uint32          `json:"check,omitempty"`
}

// maxInline is the size in bytes of the largest inline value. The description of one whole input
// file fits.
const maxInline = 1 << 10

// valueWriter creates storedValues, and collects the large ones in one file. They can be read only
// after write.
type valueWriter struct {
	name string
	file bytes.Buffer
}

func (k *valueWriter) add(v any) (storedValue, error) {
	doc, err := json.Marshal(v)
	if err != nil || len(doc) <= maxInline {
		return storedValue{Inline: doc}, err
	}
	from := int64(k.file.Len())
	k.file.Write(doc)
	return storedValue{File: k.name, From: from, Size: int64(len(doc)), Check: crc32.Checksum(doc, castagnoli)}, nil
}

func (k *valueWriter) write(ctx context.Context, blobs Store) error {
	if k.file.Len() == 0 {
		return nil
	}
	for _, name := range []string{k.name, k.name + ".copy"} {
		if err := store.WriteFile(ctx, blobs, name, k.file.Bytes(), true); err != nil {
			return err
		}
	}
	return nil
}

func (k storedValue) isSet() bool { return k.File != "" || k.Inline != nil }

func (k storedValue) read(ctx context.Context, store Store, v any) error {
	var doc []byte
	err := k.stream(ctx, store, func(from io.Reader) (err error) {
		doc, err = io.ReadAll(from)
		return err
	})
	if err != nil {
		return err
	}
	return json.Unmarshal(doc, v)
}

// stream passes the document to consume, and does so again if the first copy turns out to be damaged.
func (k storedValue) stream(ctx context.Context, store Store, consume func(io.Reader) error) error {
	if k.File == "" {
		return consume(bytes.NewReader(k.Inline))
	}
	first := k.streamFile(ctx, store, k.File, consume)
	if first == nil {
		return nil
	}
	second := k.streamFile(ctx, store, k.File+".copy", consume)
	switch {
	case second == nil:
		return nil
	case isLost(first) && isLost(second):
		return fmt.Errorf("the plan of this job is lost, submit it again: %w", errors.Join(first, second))
	}
	return fmt.Errorf("read the plan of this job: %w", errors.Join(first, second))
}

func (k storedValue) streamFile(ctx context.Context, store Store, name string, consume func(io.Reader) error) error {
	file, err := store.Read(ctx, name, k.From, k.Size)
	if err != nil {
		return err
	}
	defer file.Close()
	sum := crc32.New(castagnoli)
	consumed := consume(io.TeeReader(file, sum))
	if _, err := io.Copy(sum, file); err != nil {
		return err
	}
	if sum.Sum32() != k.Check {
		return fmt.Errorf("%w: %s", spill.ErrDamaged, name)
	}
	return consumed
}

// isLost reports whether a file is missing or damaged. Any other error of the store may pass.
func isLost(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, spill.ErrDamaged)
}
