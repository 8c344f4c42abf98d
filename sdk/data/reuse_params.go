package data

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// The JSON of a table names the job that has written it, so a lookup table that is computed every
// day would empty the cache every day. The plan therefore hashes its rows, once for all map tasks.

// hashParams sets workspace.ParamsHash if the job has a cache and its parameters contain a table.
func (pl *planner) hashParams(ctx context.Context) {
	if pl.reuse == nil || pl.work.ParamsHash != "" {
		return
	}
	sum := sha256.New()
	h := paramHasher{to: sum}
	for _, a := range pl.source.Params {
		fmt.Fprintf(sum, "\n%q ", a.Name)
		if err := h.add(ctx, a.Value.doc[0]); err != nil {
			// The mapper may not need the table, and otherwise reports the error itself.
			sdk.Log(ctx).Warn("a table cannot be hashed for the cache", "parameter", a.Name, "error", err.Error())
			return
		}
	}
	if h.tables > 0 {
		pl.work.ParamsHash = hex.EncodeToString(sum.Sum(nil))
	}
}

// paramHasher writes JSON documents to a hash, with the content of each table in its place.
type paramHasher struct {
	to     io.Writer
	tables int
}

func (h *paramHasher) add(ctx context.Context, doc json.RawMessage) error {
	var list []json.RawMessage
	var members map[string]json.RawMessage
	switch {
	case !bytes.Contains(doc, []byte(`"parts"`)):
	case json.Unmarshal(doc, &list) == nil:
		return h.addList(ctx, list)
	case json.Unmarshal(doc, &members) == nil:
		return h.addObject(ctx, doc, members)
	}
	fmt.Fprintf(h.to, "%d:%s", len(doc), doc)
	return nil
}

func (h *paramHasher) addList(ctx context.Context, list []json.RawMessage) error {
	fmt.Fprintf(h.to, "[%d]", len(list))
	for _, doc := range list {
		if err := h.add(ctx, doc); err != nil {
			return err
		}
	}
	return nil
}

func (h *paramHasher) addObject(ctx context.Context, doc []byte, members map[string]json.RawMessage) error {
	var t Stored
	if json.Unmarshal(doc, &t) == nil && mapreduce.IsJobDir(t.Dir) {
		if err := h.addTable(ctx, &t); err != nil {
			return err
		}
		// A struct that embeds the table has more members.
		for _, f := range jsontype.Members(reflect.TypeFor[Stored]()) {
			delete(members, f.Name)
		}
	}
	fmt.Fprintf(h.to, "{%d}", len(members))
	for _, name := range slices.Sorted(maps.Keys(members)) {
		fmt.Fprintf(h.to, "%q", name)
		if err := h.add(ctx, members[name]); err != nil {
			return err
		}
	}
	return nil
}

func (h *paramHasher) addTable(ctx context.Context, t *Stored) error {
	h.tables++
	// A mapper may compute with these counts, as TF-IDF does with the number of documents.
	c := t.Counters
	fmt.Fprintf(h.to, "table %q %q %d %d %d %d %#v", t.KeyType, t.ValueType,
		t.Rows, t.Skipped, c.RecordsRead, c.RecordsEmitted, c.User)
	return t.writeRecords(ctx, h.to)
}

// writeRecords writes the table's stored records to a hash.
func (t *Stored) writeRecords(ctx context.Context, to io.Writer) error {
	for c, err := range t.records(ctx, func(*spill.Cursor) {}) {
		if err != nil {
			return err
		}
		_, _ = to.Write(c.Record) // it includes the lengths of key and value
	}
	return context.Cause(ctx)
}
