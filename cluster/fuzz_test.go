package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/dag/fuzz"
)

// fuzzFile has a small file of the data directory written, and read after any change of it.
func fuzzFile(f *testing.F, name string, write func(vfs.FS) error, read func(*testing.T, vfs.FS, []byte)) {
	fs := vfs.NewMem()
	if err := write(fs); err != nil {
		f.Fatal(err)
	}
	seed, err := readFile(fs, name)
	if err != nil {
		f.Fatal(err)
	}
	fuzz.Batch{Seeds: [][]byte{seed}}.Fuzz(f, func(t *testing.T, content []byte) {
		if err := writeFile(fs, "/", name, bytes.Clone(content)); err != nil {
			t.Fatal(err)
		}
		read(t, fs, content)
	})
}

// FuzzReadIdentity: node.json is called damaged or too new, or says what was written, or is one of before there were checksums.
func FuzzReadIdentity(f *testing.F) {
	want := identity{Format: identityFormat, Node: "n1", Cluster: strings.Repeat("ab", 16), Joining: true, Removed: true}
	want.Sum = want.sum()
	fuzzFile(f, identityFile, func(fs vfs.FS) error { return writeIdentity(fs, "/", want) }, func(t *testing.T, fs vfs.FS, _ []byte) {
		got, found, err := readIdentity(fs, "/")
		if !errors.Is(err, errDamaged) && !errors.As(err, new(*ExitError)) && (!found || got != want && got.Sum != 0) {
			t.Fatalf("%+v, %v", got, err)
		}
	})
}

// FuzzCurrent: the same of CURRENT.
func FuzzCurrent(f *testing.F) {
	want := current{number: 12, installed: 3456}
	fuzzFile(f, currentFile, func(fs vfs.FS) error { return (&stateDir{fs, "/"}).flip(want) }, func(t *testing.T, fs vfs.FS, content []byte) {
		got, err := (&stateDir{fs, "/"}).current()
		if !errors.Is(err, errDamaged) && got != want && (got.number == 0 || len(bytes.Fields(content)) != 2) {
			t.Fatalf("%+v, %v", got, err)
		}
	})
}

// FuzzReadAmendments: amended.json is called damaged or too new, or says what was written.
func FuzzReadAmendments(f *testing.F) {
	var want *amendments
	fuzzFile(f, amendedFile, func(fs vfs.FS) (err error) {
		store := raft.NewInmemStore()
		if err := errors.Join(store.StoreLog(&raft.Log{Index: 7, Term: 2, Data: []byte{2, 8, 1}}), amendEntry(fs, "/", store, 7, "")); err != nil {
			return err
		}
		want, err = readAmendments(fs, "/")
		return err
	}, func(t *testing.T, fs vfs.FS, _ []byte) {
		got, err := readAmendments(fs, "/")
		if !errors.Is(err, errDamaged) && !errors.As(err, new(*ExitError)) && (err != nil || !reflect.DeepEqual(got.Entries, want.Entries)) {
			t.Fatalf("%+v, %v", got, err)
		}
	})
}

// FuzzVotes: the bolt file of the votes is called damaged, or has the term and the vote that were written.
func FuzzVotes(f *testing.F) {
	path := filepath.Join(f.TempDir(), stableFile)
	file, err := openVotes(path)
	if err != nil {
		f.Fatal(err)
	}
	term, voted, candidate := []byte("CurrentTerm"), []byte("LastVoteTerm"), []byte("LastVoteCand")
	votes := &checkedStable{file}
	if err := errors.Join(votes.SetUint64(term, 7), votes.SetUint64(voted, 7), votes.Set(candidate, []byte("n2")), file.Close()); err != nil {
		f.Fatal(err)
	}
	seed, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	read := func() (string, error) {
		if err := checkBolt(path, stableKey); err != nil {
			return "", err
		}
		store, err := openBolt(path, 0, true)
		if err != nil {
			return "", err
		}
		votes := &checkedStable{store}
		now, nowErr := votes.GetUint64(term)
		then, thenErr := votes.GetUint64(voted)
		who, whoErr := votes.Get(candidate)
		return fmt.Sprintf("%d %d %s", now, then, who), errors.Join(nowErr, thenErr, whoErr, store.Close())
	}
	seeds := [][]byte{seed}
	for count := range byte(3) { // the leaf with the three keys says that it has fewer
		seeds = append(seeds, bytes.ReplaceAll(seed, []byte{0, 0, boltLeaf, 0, 3, 0}, []byte{0, 0, boltLeaf, 0, count, 0}))
	}
	fuzz.Batch{Seeds: seeds, Mutations: 1000}.Fuzz(f, func(t *testing.T, content []byte) {
		fuzz.WriteFile(t, path, content)
		if got, err := read(); !errors.Is(err, errDamaged) && (err != nil || got != "7 7 n2") {
			t.Fatalf("%q, %v", got, err)
		}
	})
}

// FuzzGreeting: Raft gets what comes behind the greeting of this cluster, or of a node that has none yet, and nothing else.
func FuzzGreeting(f *testing.F) {
	ours := strings.Repeat("ab", 16)
	seeds := fuzz.Texts(string(greeting(ours))+"a call", string(greeting(""))+"a call", string(greeting(strings.Repeat("ac", 16))), "GET / HTTP/1.1\r\n\r\n")
	fuzz.Batch{Seeds: seeds}.Fuzz(f, func(t *testing.T, sent []byte) {
		idle, _ := net.Pipe()
		defer idle.Close()
		got, _ := io.ReadAll(&greetedConn{Conn: recordedConn{idle, bytes.NewReader(sent)}, clusterID: func() string { return ours }, known: func() {}, parted: func() {}})
		var want []byte
		if bytes.HasPrefix(sent, greeting(ours)) || bytes.HasPrefix(sent, greeting("")) {
			want = sent[len(greeting("")):]
		}
		if !bytes.Equal(got, want) {
			t.Fatalf("Raft reads %q, want %q", got, want)
		}
	})
}

type recordedConn struct {
	net.Conn
	sent io.Reader
}

func (c recordedConn) Read(p []byte) (int, error) { return c.sent.Read(p) }
