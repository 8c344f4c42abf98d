package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// After any corruption, reading the log must return what was written or report corruption. Bolt
// alone panics, faults, or returns another entry.
func TestChecksumLog_ADamagedFileNeverGivesAnotherEntry(t *testing.T) {
	dir := t.TempDir()
	stores, err := boltStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	log := &ChecksumLog{LogStore: stores.Log}
	var batch []*raft.Log
	for index := uint64(1); index <= 400; index++ {
		batch = append(batch, &raft.Log{Index: index, Term: 1 + index/100, Data: bytes.Repeat([]byte(fmt.Sprint(index, " ")), 20)})
		if index%8 == 0 {
			if err := log.StoreLogs(batch); err != nil {
				t.Fatal(err)
			}
			batch = nil
		}
	}
	if err := errors.Join(log.DeleteRange(1, 40), stores.Close()); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, logFile)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	used := len(bytes.TrimRight(whole, "\x00"))
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	r := rand.New(rand.NewPCG(1, 2))
	refused, read := 0, 0
	for range 150 {
		at := r.IntN(used)
		size := []int{1, 1, 1, 16, 4096}[r.IntN(5)]
		noise := bytes.Clone(whole[at:min(at+size, len(whole))])
		for i := range noise {
			noise[i] ^= byte(1 << r.IntN(8))
		}
		if _, err := file.WriteAt(noise, int64(at)); err != nil {
			t.Fatal(err)
		}
		err := readWhole(path)
		switch {
		case err == nil:
			read++
		case errors.Is(err, atomicfile.ErrCorrupt):
			refused++
		default:
			t.Errorf("%d bytes at %d: %v", size, at, err)
		}
		if _, err := file.WriteAt(whole[at:at+len(noise)], int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	if refused < 15 || read < 15 { // unused bytes do not matter
		t.Errorf("of 150 damages %d were found, %d did not matter", refused, read)
	}
}

// readWhole reads a log as a starting node does, and returns the first problem.
func readWhole(path string) error {
	if err := checkBolt(path, checkLogKey); err != nil {
		return err
	}
	store, err := openBolt(path, 0, true)
	if err != nil {
		return err
	}
	defer store.Close()
	log := &ChecksumLog{LogStore: store}
	first, err := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err = errors.Join(err, lastErr); err != nil {
		return err
	}
	if first != 41 || last != 400 {
		return fmt.Errorf("the log goes from %d to %d", first, last)
	}
	for index := first; index <= last; index++ {
		var l raft.Log
		if err := log.GetLog(index, &l); err != nil {
			return err
		}
		if l.Term != 1+index/100 || string(l.Data) != string(bytes.Repeat([]byte(fmt.Sprint(index, " ")), 20)) {
			return fmt.Errorf("entry %d came back as another", index)
		}
	}
	return nil
}

// interrupted lets things happen between the reads that one read of an entry consists of.
type interrupted struct {
	raft.LogStore
	reads int
	then  []func(reads int)
}

func (s *interrupted) before() {
	s.reads++
	for _, do := range s.then {
		do(s.reads)
	}
}

func (s *interrupted) GetLog(index uint64, l *raft.Log) error {
	s.before()
	return s.LogStore.GetLog(index, l)
}
func (s *interrupted) FirstIndex() (uint64, error) { s.before(); return s.LogStore.FirstIndex() }
func (s *interrupted) LastIndex() (uint64, error)  { s.before(); return s.LogStore.LastIndex() }

// A deposed leader truncates and rewrites its log at every point of a concurrent read. The earlier
// entries have no checksums, as if an older binary wrote them.
func TestChecksumLog_WhatIsCutBesideAReadIsNoDamage(t *testing.T) {
	for _, old := range []bool{false, true} {
		for cut := 1; cut <= 7; cut++ {
			for written := cut; written <= 7; written++ {
				s := &interrupted{LogStore: raft.NewInmemStore()}
				log := &ChecksumLog{LogStore: s}
				store := func(term uint64) error {
					for i := uint64(6); i <= 10; i++ {
						entry, to := &raft.Log{Index: i, Term: term}, raft.LogStore(log)
						if old && term == 1 {
							to = s.LogStore
						}
						if err := to.StoreLog(entry); err != nil {
							return err
						}
					}
					return nil
				}
				if err := errors.Join(log.StoreLog(&raft.Log{Index: 5, Term: 1}), log.DeleteRange(5, 5), store(1)); err != nil {
					t.Fatal(err)
				}
				s.then = []func(int){func(reads int) {
					if reads == cut {
						_ = log.DeleteRange(7, 10)
					}
				}, func(reads int) {
					if reads == written {
						_ = store(2)
					}
				}}
				var l raft.Log
				if err := log.GetLog(10, &l); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
					t.Errorf("cut before read %d, written before read %d, old entries %t: %v", cut, written, old, err)
				}
			}
		}
	}
}

func TestChecksumLog_AHoleIsDamage(t *testing.T) {
	s := raft.NewInmemStore()
	log := &ChecksumLog{LogStore: s}
	for i := range uint64(9) {
		if err := log.StoreLog(&raft.Log{Index: i + 1, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.DeleteRange(1, 3); err != nil {
		t.Fatal(err)
	}
	for index := range uint64(12) {
		var l raft.Log
		switch err := log.GetLog(index, &l); {
		case index >= 4 && index <= 9 && err != nil, (index < 4 || index > 9) && !errors.Is(err, raft.ErrLogNotFound):
			t.Errorf("entry %d: %v", index, err)
		}
	}
	holed := &ChecksumLog{LogStore: holed{s}}
	if err := holed.GetLog(5, &raft.Log{}); !errors.Is(err, atomicfile.ErrCorrupt) {
		t.Errorf("a hole: %v", err)
	}
}

type holed struct{ raft.LogStore }

func (h holed) GetLog(index uint64, l *raft.Log) error {
	if index == 5 {
		return raft.ErrLogNotFound
	}
	return h.LogStore.GetLog(index, l)
}

func TestChecksumStable_AVoteThatWasDamagedIsNoVote(t *testing.T) {
	memory := raft.NewInmemStore()
	stable := &ChecksumStable{memory}
	if err := errors.Join(memory.SetUint64([]byte("LastVoteTerm"), 6), stable.SetUint64([]byte("CurrentTerm"), 7),
		stable.Set([]byte("LastVoteCand"), []byte("n1"))); err != nil {
		t.Fatal(err)
	}
	if term, err := stable.GetUint64([]byte("CurrentTerm")); err != nil || term != 7 {
		t.Errorf("term %d: %v", term, err)
	}
	if term, err := stable.GetUint64([]byte("LastVoteTerm")); err != nil || term != 6 {
		t.Errorf("a vote of before there were checksums: %d: %v", term, err)
	}
	for _, key := range []string{"CurrentTerm", "LastVoteCand"} {
		kept, err := memory.Get([]byte(checksumPrefix + key))
		if err != nil {
			t.Fatal(err)
		}
		kept[1] ^= 1
		if _, err := stable.Get([]byte(key)); !errors.Is(err, atomicfile.ErrCorrupt) {
			t.Errorf("%s, damaged, is read: %v", key, err)
		}
	}
}
