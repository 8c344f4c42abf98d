package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/fanfold/fanfold/sdk/data/internal/spill"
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

func (k *valueWriter) write(ctx context.Context, store Store) error {
	if k.file.Len() == 0 {
		return nil
	}
	for _, name := range []string{k.name, k.name + ".copy"} {
		if err := write(ctx, store, name, k.file.Bytes(), true); err != nil {
			return err
		}
	}
	return nil
}

func write(ctx context.Context, store Store, name string, data []byte, durable bool) error {
	w, err := store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer w.Abort()
	if _, err := w.Write(data); err != nil {
		return err
	}
	return w.Commit(durable)
}

func (k storedValue) read(ctx context.Context, store Store, v any) error {
	if k.File == "" {
		return json.Unmarshal(k.Inline, v)
	}
	var bad error
	for _, name := range []string{k.File, k.File + ".copy"} {
		doc, err := k.readFile(ctx, store, name)
		if err == nil {
			return json.Unmarshal(doc, v)
		}
		bad = errors.Join(bad, err)
	}
	return fmt.Errorf("the plan of this job is lost, submit it again: %w", bad)
}

func (k storedValue) readFile(ctx context.Context, store Store, name string) ([]byte, error) {
	file, err := store.Read(ctx, name, k.From, k.Size)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	doc, err := io.ReadAll(file)
	if err == nil && crc32.Checksum(doc, castagnoli) != k.Check {
		err = fmt.Errorf("%w: %s", spill.ErrDamaged, name)
	}
	return doc, err
}
