package logstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// guard wraps a store in memory; fails collects the fatal errors.
func guard(t *testing.T, entries uint64) (g *GuardedLog, fails *[]error) {
	store := raft.NewInmemStore()
	for index := uint64(1); index <= entries; index++ {
		if err := store.StoreLog(&raft.Log{Index: index, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	fails = new([]error)
	fail := func(_ string, err error) { *fails = append(*fails, err) }
	return &GuardedLog{LogStore: store, Begin: func(string) func() { return func() {} }, Fail: fail,
		Floor: func() uint64 { return 0 }, Applied: func() uint64 { return 0 }}, fails
}

func bounds(t *testing.T, log raft.LogStore) string {
	first, err1 := log.FirstIndex()
	last, err2 := log.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d-%d", first, last)
}

func TestGuardedLog_TruncationNeverPassesTheFlushedIndex(t *testing.T) {
	testrun.Check(t, func(r *rapid.T) {
		g, fails := guard(t, 100)
		flushed := rapid.Uint64Range(0, 100).Draw(r, "flushed")
		g.Floor = func() uint64 { return flushed }
		g.Applied = func() uint64 { return flushed }
		for range 3 {
			first, _ := g.FirstIndex()
			high := rapid.Uint64Range(1, 99).Draw(r, "high") // Raft keeps TrailingLogs, at least one entry
			if err := g.DeleteRange(first, high); err != nil {
				r.Fatal(err)
			}
			if first, _ := g.FirstIndex(); (flushed > 0 && first > flushed) || (flushed == 0 && first != 1) {
				r.Fatalf("the log begins at %d, flushed is %d", first, flushed)
			}
			if last, _ := g.LastIndex(); last != 100 || len(*fails) != 0 {
				r.Fatalf("the log ends at %d, failures: %v", last, *fails)
			}
		}
	})
}

// recordingLog notes the ranges that are deleted.
type recordingLog struct {
	raft.LogStore
	ranges []string
}

func (l *recordingLog) DeleteRange(low, high uint64) error {
	l.ranges = append(l.ranges, fmt.Sprintf("%d-%d", low, high))
	return l.LogStore.DeleteRange(low, high)
}

func TestGuardedLog_TruncatesInPieces(t *testing.T) {
	const entries = 2*deleteChunk + 10
	for _, test := range []struct {
		name      string
		low, high uint64
		want      []string
		left      string
	}{
		{"the front, upwards", 1, entries - 1, []string{"1-2000", "2001-4000", "4001-4009"}, "4010-4010"},
		{"the back, downwards", 6, entries, []string{"2011-4010", "11-2010", "6-10"}, "1-5"},
		{"nothing", entries + 1, entries + 5, nil, "1-4010"},
	} {
		t.Run(test.name, func(t *testing.T) {
			g, fails := guard(t, entries)
			record := &recordingLog{LogStore: g.LogStore}
			g.LogStore, g.Floor = record, func() uint64 { return entries }
			g.Applied = func() uint64 { return 5 }
			if err := g.DeleteRange(test.low, test.high); err != nil || len(*fails) > 0 {
				t.Fatal(err, *fails)
			}
			if !slices.Equal(record.ranges, test.want) {
				t.Errorf("deleted %v, want %v", record.ranges, test.want)
			}
			if left := bounds(t, g); left != test.left {
				t.Errorf("left is %s, want %s", left, test.left)
			}
		})
	}
}

func TestGuardedLog_AppliedEntriesAreNotTakenBack(t *testing.T) {
	g, fails := guard(t, 20)
	g.Applied = func() uint64 { return 10 }
	if err := g.DeleteRange(11, 20); err != nil || len(*fails) > 0 {
		t.Fatal(err, *fails)
	}
	if err := g.DeleteRange(10, 10); !errors.Is(err, ErrApplied) || !slices.Equal(*fails, []error{err}) {
		t.Errorf("error %v, fatal errors %v", err, *fails)
	}
	if left := bounds(t, g); left != "1-10" {
		t.Errorf("left is %s", left)
	}
}

// failingStore fails every operation.
type failingStore struct{ raft.LogStore }

var errDisk = errors.New("input/output error")

func (failingStore) StoreLogs([]*raft.Log) error      { return errDisk }
func (failingStore) GetLog(uint64, *raft.Log) error   { return errDisk }
func (failingStore) LastIndex() (uint64, error)       { return 0, errDisk }
func (failingStore) FirstIndex() (uint64, error)      { return 0, errDisk }
func (failingStore) Set([]byte, []byte) error         { return errDisk }
func (failingStore) SetUint64([]byte, uint64) error   { return errDisk }
func (failingStore) GetUint64([]byte) (uint64, error) { return 0, errDisk }
func (failingStore) Get([]byte) ([]byte, error)       { return nil, errDisk }

func TestGuardedStores_EveryErrorIsFatal(t *testing.T) {
	var log raft.Log
	for name, use := range map[string]func(*GuardedLog, *GuardedStable) error{
		"StoreLogs":   func(g *GuardedLog, _ *GuardedStable) error { return g.StoreLogs([]*raft.Log{&log}) },
		"StoreLog":    func(g *GuardedLog, _ *GuardedStable) error { return g.StoreLog(&log) },
		"GetLog":      func(g *GuardedLog, _ *GuardedStable) error { return g.GetLog(1, &log) },
		"DeleteRange": func(g *GuardedLog, _ *GuardedStable) error { return g.DeleteRange(1, 2) },
		"LastIndex":   func(g *GuardedLog, _ *GuardedStable) error { _, err := g.LastIndex(); return err },
		"Set":         func(_ *GuardedLog, s *GuardedStable) error { return s.Set(nil, nil) },
		"SetUint64":   func(_ *GuardedLog, s *GuardedStable) error { return s.SetUint64(nil, 1) },
		"Get":         func(_ *GuardedLog, s *GuardedStable) error { _, err := s.Get(nil); return err },
		"GetUint64":   func(_ *GuardedLog, s *GuardedStable) error { _, err := s.GetUint64(nil); return err },
	} {
		t.Run(name, func(t *testing.T) {
			g, fails := guard(t, 0)
			g.LogStore = &failingStore{}
			s := &GuardedStable{&failingStore{}, g.Guard}
			if err := use(g, s); !errors.Is(err, errDisk) || !slices.Equal(*fails, []error{errDisk}) {
				t.Errorf("error %v, fatal errors %v", err, *fails)
			}
		})
	}
}

func TestGuardedStores_WhatIsNotThereIsNoError(t *testing.T) {
	g, fails := guard(t, 1)
	if err := g.GetLog(7, new(raft.Log)); err != raft.ErrLogNotFound {
		t.Errorf("error %v", err)
	}
	stores, err := boltStores(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer stores.Close()
	s := &GuardedStable{stores.Stable, g.Guard}
	if _, err := s.GetUint64([]byte("CurrentTerm")); !IsNotFound(err) {
		t.Errorf("error %v", err)
	}
	if len(*fails) > 0 {
		t.Errorf("fatal errors %v", *fails)
	}
}

func TestBoltLogs_ASecondProcessIsRefused(t *testing.T) {
	dir := t.TempDir()
	stores, err := boltStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer stores.Close()
	// Bolt locks the open file, so a second open in the same process is excluded too. It retries
	// for three seconds, which pass in virtual time.
	synctest.Test(t, func(t *testing.T) {
		if _, err := boltStores(dir); err == nil || !strings.Contains(err.Error(), "data directory is in use by another process") {
			t.Errorf("error %v", err)
		}
	})
}
