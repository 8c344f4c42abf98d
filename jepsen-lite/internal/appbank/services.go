package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// The outside world is a file of requests for each order. The check interprets them as services with
// idempotency keys and fencing tokens would.

var sharedDir = os.Getenv("FANFOLD_CHAOS_DIR")

const price = 900

type effect struct {
	Kind, Key string
	Fence     uint64
	Value     int
}

type effects []effect

func fileOf(order int) string { return filepath.Join(sharedDir, strconv.Itoa(order)) }

// record is a remote call.
func record(order int, e effect) error {
	time.Sleep(10 * time.Millisecond)
	f, err := os.OpenFile(fileOf(order), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(e), f.Close())
}

func effectsOf(order int) (all effects, err error) {
	lines, err := os.ReadFile(fileOf(order))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range bytes.Lines(lines) {
		var e effect
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

// total adds up the first request with each key.
func (all effects) total(kind string) (sum int) {
	seen := map[string]bool{}
	for _, e := range all {
		if e.Kind == kind && !seen[e.Key] {
			seen[e.Key] = true
			sum += e.Value
		}
	}
	return sum
}

// latest returns the last write that no fencing token rejects.
func (all effects) latest(kind string) int {
	var last effect
	for _, e := range all {
		if e.Kind == kind && e.Fence >= last.Fence {
			last = e
		}
	}
	return last.Value
}

func expect(what string, got, want int) error {
	if got != want {
		return fmt.Errorf("%s is %d, not %d", what, got, want)
	}
	return nil
}
