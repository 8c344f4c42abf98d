// Package logarchive saves the Raft entries that nodes remove by log compaction. The
// checkers need the whole committed log, but a node that compacts often keeps only its tail.
//
// Entries removed from the front of a log are covered by the node's flushed state, so they are
// committed. Entries removed from the back are not saved: they were never committed, or are covered
// by a snapshot from the leader.
package logarchive

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
)

// Logs wraps open so that compacted entries are saved in dir. dir must be outside the node's data
// directory, so that it survives a replaced disk.
func Logs(dir string, open func(string) (cluster.LogStores, error)) func(string) (cluster.LogStores, error) {
	return func(at string) (cluster.LogStores, error) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return cluster.LogStores{}, err
		}
		// Use a new file for each start, because a killed process may leave a torn last line.
		f, err := os.CreateTemp(dir, "cut-*.jsonl")
		if err != nil {
			return cluster.LogStores{}, err
		}
		stores, err := open(at)
		if err != nil {
			return stores, errors.Join(err, f.Close())
		}
		return cluster.LogStores{
			Log: &logStore{stores.Log, f}, Stable: stores.Stable,
			Close: func() error { return errors.Join(stores.Close(), f.Close()) },
		}, nil
	}
}

type logStore struct {
	raft.LogStore
	out *os.File
}

// DeleteRange archives entries before it removes them from the front of the log. A crash in between
// leaves them in both places.
func (s *logStore) DeleteRange(low, high uint64) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if high < last {
		if err := s.keep(low, high); err != nil {
			return fmt.Errorf("logarchive: %w", err)
		}
	}
	return s.LogStore.DeleteRange(low, high)
}

func (s *logStore) keep(low, high uint64) error {
	var lines bytes.Buffer
	for index := low; index <= high; index++ {
		var entry raft.Log
		if err := s.GetLog(index, &entry); err != nil {
			return err
		}
		line, err := json.Marshal(cluster.LogRecord{
			Index: entry.Index, Term: entry.Term, AppendedAt: entry.AppendedAt, Data: entry.Data,
			Command: entry.Type == raft.LogCommand, Configuration: entry.Type == raft.LogConfiguration,
		})
		if err != nil {
			return err
		}
		lines.Write(append(line, '\n'))
	}
	_, err := s.out.Write(lines.Bytes())
	return err
}

// Walk calls visit for every entry archived in dir, in any order and possibly more than once. A
// missing directory counts as empty.
func Walk(dir string, visit func(cluster.LogRecord) error) error {
	files, err := filepath.Glob(filepath.Join(dir, "cut-*.jsonl"))
	if err != nil {
		return err
	}
	for _, name := range files {
		if err := walkFile(name, visit); err != nil {
			return fmt.Errorf("archive %s: %w", name, err)
		}
	}
	return nil
}

func walkFile(name string, visit func(cluster.LogRecord) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewReader(f)
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil // a torn last line means that the entry is still in the log
		}
		if err != nil {
			return err
		}
		var record cluster.LogRecord
		if err := json.Unmarshal(line, &record); err != nil {
			return err
		}
		if err := visit(record); err != nil {
			return err
		}
	}
}
