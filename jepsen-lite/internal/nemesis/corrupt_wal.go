package nemesis

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// These constants mirror the file format of cluster/internal/wal.
const (
	segmentSuffix = ".wal"
	recordHeader  = 48
	markFile      = "synced" // holds the segment number at byte 8, and its acknowledged length at byte 16
)

var (
	boltLog      = filepath.Join("raft", "log.db")
	walDir       = filepath.Join("raft", "log")
	littleEndian = binary.LittleEndian
)

// segments returns a node's WAL segment files, oldest first. A node that uses bolt has none.
func segments(data string) ([]string, error) {
	all, err := filepath.Glob(filepath.Join(data, walDir, "*"+segmentSuffix))
	slices.Sort(all)
	return all, err
}

// chooseLogFile picks a log file. Half of the time it is the newest, otherwise a random one.
func chooseLogFile(data string, r *rand.Rand) (string, error) {
	all, err := segments(data)
	if err != nil || len(all) == 0 {
		return boltLog, err
	}
	chosen := all[len(all)-1]
	if r.IntN(2) == 0 {
		chosen = all[r.IntN(len(all))]
	}
	return filepath.Rel(data, chosen)
}

// chooseLogPart picks what to delete: the whole log, one segment, or the mark file.
func chooseLogPart(data string, r *rand.Rand) (string, error) {
	all, err := segments(data)
	switch {
	case err != nil || len(all) == 0:
		return boltLog, err
	case r.IntN(3) == 0:
		return walDir, nil
	case r.IntN(4) == 0:
		return filepath.Join(walDir, markFile), nil
	}
	return chooseLogFile(data, r)
}

// damageSegment damages a WAL segment. The node was killed without a power failure, so it must
// detect any change to the range that the mark file records as acknowledged.
func damageSegment(path string, content []byte, r *rand.Rand) (hit, error) {
	end, marked := acknowledged(path, content)
	before, size := bytes.Clone(content), len(content)
	last := lastRecord(content, end)
	// Hit the last record's header, the last record, or any position.
	from, to := 0, end
	switch r.IntN(4) {
	case 0:
		from, to = last, min(last+recordHeader, end)
	case 1:
		from = last
	}
	at := from + r.IntN(to-from)
	var what string
	switch r.IntN(6) {
	case 0:
		content, what = content[:at], fmt.Sprintf("truncated to %d of %d bytes", at, size)
	case 1:
		sector := 512 << (3 * r.IntN(2))
		at -= at % sector
		clear(content[at:min(at+sector, size)])
		what = fmt.Sprintf("%d bytes zeroed at offset %d", sector, at)
	case 2:
		clear(content[at:])
		what = fmt.Sprintf("zeroed from offset %d", at)
	case 3:
		randomize(content[at:min(at+512, size)], r)
		what = fmt.Sprintf("512 random bytes at offset %d", at)
	default:
		content[at] ^= 1 << r.IntN(8)
		what = fmt.Sprintf("a bit flipped at offset %d", at)
	}
	h := hit{what: fmt.Sprintf("%s; the last record spans offsets %d to %d", what, last, end)}
	h.acknowledged = marked && !bytes.Equal(before[:end], content[:min(end, len(content))])
	return h, os.WriteFile(path, content, 0o600)
}

// acknowledged returns a segment's acknowledged length from the mark file. If the mark is missing
// or covers nothing of this segment, it returns the used length and false.
func acknowledged(path string, content []byte) (end int, marked bool) {
	mark, err := os.ReadFile(filepath.Join(filepath.Dir(path), markFile))
	if err == nil && len(mark) >= 24 && fmt.Sprintf("%016x%s", littleEndian.Uint64(mark[8:]), segmentSuffix) == filepath.Base(path) {
		if end := int(littleEndian.Uint64(mark[16:])); 0 < end && end <= len(content) {
			return end, true
		}
	}
	return usedLength(content), false
}

// lastRecord returns the offset of the record that ends at end, or one sector before end if it
// finds none.
func lastRecord(content []byte, end int) int {
	for at := end - recordHeader; at >= 0; at-- {
		if kind := content[at+4]; kind >= 1 && kind <= 3 && content[at+6] <= 1 && content[at+7] == 0 &&
			uint64(littleEndian.Uint32(content[at+32:]))+uint64(littleEndian.Uint32(content[at+36:])) == uint64(end-at-recordHeader) {
			return at
		}
	}
	return max(0, end-512)
}
