package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestShrinkBolt_ReturnsTheSpaceOfDeletedEntries(t *testing.T) {
	const maxBytes = 1 << 20
	dir := t.TempDir()
	path := filepath.Join(dir, logFile)
	store, err := openBolt(path, 0, false)
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raft.Log
	for index := range uint64(100) {
		entries = append(entries, &raft.Log{Index: index + 1, Term: 1, Data: make([]byte, 20_000)})
	}
	err = errors.Join(store.StoreLogs(entries), store.DeleteRange(1, 90), store.Close(),
		os.WriteFile(path+".tmp", []byte("an interrupted copy"), 0o600), shrinkBolt(path, maxBytes))
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Size() > maxBytes {
		t.Fatalf("the file has not shrunk: %+v, %v", info, err)
	}
	log, err := OpenReadOnly(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for _, want := range entries[90:] {
		var got raft.Log
		if err := log.GetLog(want.Index, &got); err != nil || len(got.Data) != len(want.Data) {
			t.Errorf("entry %d has %d bytes: %v", want.Index, len(got.Data), err)
		}
	}
}
