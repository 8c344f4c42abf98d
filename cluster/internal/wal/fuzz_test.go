package wal

import (
	"bytes"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzOpen treats its input as a mark followed by a segment, and opens them both unchanged and with
// corrected checksums. A log that opens must have no gap, and must accept appends.
func FuzzOpen(f *testing.F) {
	options := Options{SegmentBytes: 4096}
	fs := vfs.NewMem()
	l, err := Open(fs, "/", options)
	if err != nil {
		f.Fatal(err)
	}
	if err := errors.Join(
		l.StoreLogs([]*raft.Log{{Index: 1, Term: 1, Data: []byte("one")}, {Index: 2, Term: 1}, {Index: 3, Term: 1}}),
		l.DeleteRange(3, 3),
		l.StoreLog(&raft.Log{Index: 3, Term: 2, Data: []byte("three"), Extensions: []byte("sum")}),
	); err != nil {
		f.Fatal(err)
	}
	written, err := readPart(l.segments[0].file, 0, l.end().at)
	if err = errors.Join(err, l.Close()); err != nil {
		f.Fatal(err)
	}
	seeds := [][]byte{
		slices.Concat(l.mark.buf[:], written), slices.Concat(make([]byte, markBytes), written),
		slices.Concat(l.mark.buf[:markBytes-1], []byte{0xff}, written),
	}
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, b []byte) {
		if len(b) >= markBytes {
			goOn(t, b[:markBytes], b[markBytes:], options)
			makeSumsFit(b[:markBytes], b[markBytes:])
			goOn(t, b[:markBytes], b[markBytes:], options)
		}
	})
}

func goOn(t *testing.T, mark, segment []byte, options Options) {
	fs := fresh(t)
	for name, content := range map[string][]byte{markName: mark, segmentName(1): segment} {
		file, err := fs.Create("log/"+name, vfs.WriteCategoryUnspecified)
		do(t, err)
		_, err = file.Write(bytes.Clone(content))
		do(t, err, file.Close())
	}
	l, err := Open(fs, "log", options)
	if err != nil {
		return
	}
	if last := l.last(); last < 1<<63 {
		do(t, l.StoreLog(&raft.Log{Index: last + 1, Term: 9, Data: []byte("next")}))
		again := open(t, fs, Options{ReadOnly: true})
		if got, want := allOf(t, again), allOf(t, l); !reflect.DeepEqual(got, want) || again.last() != last+1 {
			t.Fatalf("the log was %v, and is opened as %v", want, got)
		}
		do(t, again.Close())
	}
	do(t, l.Close())
}

func allOf(t *testing.T, l *Log) []raft.Log {
	all := make([]raft.Log, len(l.locations))
	for i := range all {
		do(t, l.GetLog(l.first+uint64(i), &all[i]))
	}
	return all
}

func makeSumsFit(mark, segment []byte) {
	if le.Uint32(mark) != 0 {
		le.PutUint32(mark, crc32.Checksum(mark[4:], castagnoli))
	}
	for at, chain := 0, uint32(0); at+headerBytes <= len(segment); {
		rest := segment[at:]
		h := parseHeader(rest)
		le.PutUint32(rest[40:], crc32.Checksum(rest[headerBytes:min(len(rest), headerBytes+h.size())], castagnoli))
		le.PutUint32(rest[44:], chain)
		chain = position{1, int64(at)}.sumOf(rest)
		le.PutUint32(rest, chain)
		at += headerBytes + h.size()
	}
}
