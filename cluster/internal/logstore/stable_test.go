package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// vote is what Raft reads of its vote.
func vote(t *testing.T, s raft.StableStore) (term uint64, candidate string) {
	t.Helper()
	term, err := s.GetUint64([]byte("LastVoteTerm"))
	name, nameErr := s.Get([]byte("LastVoteCand"))
	for _, err := range []error{err, nameErr} {
		if err != nil && !IsNotFound(err) {
			t.Fatal(err)
		}
	}
	return term, string(name)
}

func giveVote(s raft.StableStore, term uint64, candidate string, between func()) error {
	err := s.SetUint64([]byte("LastVoteTerm"), term)
	between()
	return errors.Join(err, s.Set([]byte("LastVoteCand"), []byte(candidate)))
}

// crashImages returns the file as a crash after each transaction of a vote would leave it. Bolt
// keeps the meta page of the previous transaction, so invalidating the newer one undoes the last
// write.
func crashImages(t *testing.T, path string, store raft.StableStore) (images [][]byte) {
	keep := func() {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		images = append(images, content)
	}
	if err := errors.Join(store.SetUint64([]byte(TermKey), 7), giveVote(store, 7, "new", keep)); err != nil {
		t.Fatal(err)
	}
	keep()
	undone, page := bytes.Clone(images[1]), os.Getpagesize()
	newer := 0
	if txid(undone[page+boltHeader:]) > txid(undone[boltHeader:]) {
		newer = page
	}
	undone[newer+boltHeader+boltMetaSum] ^= 1
	return [][]byte{images[0], undone, images[1]}
}

// grants starts Raft on a stable store, with one entry of term 5, and asks it for a vote.
func grants(t *testing.T, image []byte, term uint64, candidate string, lastLogTerm uint64) bool {
	path := filepath.Join(t.TempDir(), StableFile)
	if err := os.WriteFile(path, image, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := openStable(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	conf, logs := raft.DefaultConfig(), raft.NewInmemStore()
	conf.LocalID, conf.Logger = "voter", hclog.NewNullLogger()
	if err := logs.StoreLog(&raft.Log{Index: 1, Term: 5}); err != nil {
		t.Fatal(err)
	}
	address, voter := raft.NewInmemTransport("")
	_, caller := raft.NewInmemTransportWithTimeout("", time.Minute)
	caller.Connect(address, voter)
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, logs, &ChecksumStable{file}, raft.NewInmemSnapshotStore(), voter)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Shutdown().Error() }()
	var reply raft.RequestVoteResponse
	if err := caller.RequestVote("voter", address, &raft.RequestVoteRequest{
		ProtocolVersion: conf.ProtocolVersion, Addr: []byte(candidate),
		Term: term, LastLogIndex: 1, LastLogTerm: lastLogTerm,
	}, &reply); err != nil {
		t.Fatal(err)
	}
	return reply.Granted
}

// A node has voted for "old" in term 6, and crashes while it votes for "new" in term 7.
func TestStable_NoCrashInventsAVote(t *testing.T) {
	for _, reordered := range []bool{true, false} {
		path := filepath.Join(t.TempDir(), StableFile)
		file, err := openStable(path)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		store := &ChecksumStable{file}
		if !reordered {
			store = &ChecksumStable{file.BoltStore}
		}
		if err := errors.Join(store.SetUint64([]byte(TermKey), 6), giveVote(store, 6, "old", func() {})); err != nil {
			t.Fatal(err)
		}
		images, invented := crashImages(t, path, store), false
		for _, image := range images {
			invented = invented || grants(t, image, 7, "old", 4) || grants(t, image, 6, "new", 5)
		}
		if invented == reordered { // Raft's own order shows that the test can tell
			t.Errorf("candidate first: %t; a crash invents a vote: %t", reordered, invented)
		}
		if done := images[2]; !grants(t, done, 7, "new", 5) || grants(t, done, 7, "old", 5) {
			t.Errorf("candidate first: %t; the completed vote is lost", reordered)
		}
	}
}

// A node may be upgraded, and rolled back.
func TestStable_IsCompatibleWithOlderReleases(t *testing.T) {
	path := filepath.Join(t.TempDir(), StableFile)
	open := map[string]func() (raft.StableStore, func() error, error){
		"older": func() (raft.StableStore, func() error, error) {
			s, err := raftboltdb.NewBoltStore(path)
			return &ChecksumStable{s}, s.Close, err
		},
		"present": func() (raft.StableStore, func() error, error) {
			s, err := openStable(path)
			return &ChecksumStable{s}, s.Close, err
		},
		"without checksums": func() (raft.StableStore, func() error, error) {
			s, err := raftboltdb.NewBoltStore(path)
			return s, s.Close, err
		},
	}
	last := uint64(0)
	for i, who := range []string{"without checksums", "present", "older", "present"} {
		s, done, err := open[who]()
		if err != nil {
			t.Fatal(err)
		}
		if term, _ := vote(t, s); term != last {
			t.Errorf("%s finds a vote of term %d, want %d", who, term, last)
		}
		last = uint64(i + 3)
		if err := errors.Join(giveVote(s, last, "n2", func() {}), s.SetUint64([]byte(TermKey), last)); err != nil {
			t.Fatal(err)
		}
		if term, err := s.GetUint64([]byte(TermKey)); err != nil || term != last {
			t.Errorf("%s: term %d, %v", who, term, err)
		}
		if err := errors.Join(done(), checkBolt(path, checkStableKey)); err != nil {
			t.Fatal(err)
		}
	}
}

// The stable store's file must be reported as corrupt, or have the term and vote that were written.
func FuzzVotes(f *testing.F) {
	path := filepath.Join(f.TempDir(), StableFile)
	file, err := openStable(path)
	if err != nil {
		f.Fatal(err)
	}
	term, voted, candidate := []byte("CurrentTerm"), []byte("LastVoteTerm"), []byte("LastVoteCand")
	votes := &ChecksumStable{file}
	if err := errors.Join(votes.SetUint64(term, 7), votes.SetUint64(voted, 7), votes.Set(candidate, []byte("n2")), file.Close()); err != nil {
		f.Fatal(err)
	}
	seed, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	read := func() (string, error) {
		if err := checkBolt(path, checkStableKey); err != nil {
			return "", err
		}
		store, err := openBolt(path, 0, true)
		if err != nil {
			return "", err
		}
		votes := &ChecksumStable{store}
		now, nowErr := votes.GetUint64(term)
		then, thenErr := votes.GetUint64(voted)
		who, whoErr := votes.Get(candidate)
		return fmt.Sprintf("%d %d %s", now, then, who), errors.Join(nowErr, thenErr, whoErr, store.Close())
	}
	seeds := [][]byte{seed}
	for count := range byte(3) { // the leaf with the three keys says that it has fewer
		seeds = append(seeds, bytes.ReplaceAll(seed, []byte{0, 0, boltLeaf, 0, 3, 0}, []byte{0, 0, boltLeaf, 0, count, 0}))
	}
	testrun.FuzzBatch{Seeds: seeds, Mutations: 1000}.Fuzz(f, func(t *testing.T, content []byte) {
		testrun.WriteFuzzFile(t, path, content)
		if got, err := read(); !errors.Is(err, atomicfile.ErrCorrupt) && (err != nil || got != "7 7 n2") {
			t.Fatalf("%q, %v", got, err)
		}
	})
}
