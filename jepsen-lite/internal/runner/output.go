package runner

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// alarms are the prefixes that no output line may have, under any fault. Only line starts are
// matched, because a worker logs a recovered handler panic as "panic:" inside a field.
var alarms = []string{"panic:", "panic ", "fatal error:", "WARNING: DATA RACE", "unexpected fault address", "SIGSEGV", "runtime error:"}

// isolated is what a node logs about a panic that it has survived.
const isolated = "internal error in the state machine"

// installed is what a node logs after it installs a snapshot.
const installed = "the leader's state is installed"

// readOutput scans the log files of all nodes and workers.
func (t *trial) readOutput() (evidence.Output, error) {
	out := evidence.Output{Installs: map[string]int{}}
	var errs []error
	for _, n := range t.site.Nodes {
		errs = append(errs, scan(n.Log, func(number int, line string) {
			note(&out, n.Log, number, line)
			if strings.Contains(line, installed) {
				out.Installs[n.ID]++
			}
		}))
	}
	for _, w := range t.site.Workers {
		errs = append(errs, scan(w.Log, func(number int, line string) { note(&out, w.Log, number, line) }))
	}
	return out, errors.Join(errs...)
}

func note(out *evidence.Output, log string, number int, line string) {
	out.Lines++
	for _, a := range alarms {
		if strings.HasPrefix(line, a) || strings.Contains(line, isolated) {
			out.Alarms = append(out.Alarms, fmt.Sprintf("%s:%d: %s", filepath.Base(log), number, line))
			return
		}
	}
}

// scan calls visit for every line of a file. Lines may have any length.
func scan(path string, visit func(number int, line string)) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the process was never started
	}
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewReader(f)
	for number := 1; ; number++ {
		line, err := lines.ReadString('\n')
		if line != "" {
			visit(number, strings.TrimSuffix(line, "\n"))
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// readVitals returns two resource samples of each node: the last before the load, and the very
// last, which is taken after workers and clients have disconnected.
func (t *trial) readVitals() (all []evidence.NodeVitals, err error) {
	began := t.evidence.Start.UnixMilli()
	for _, n := range t.site.Nodes {
		v := evidence.NodeVitals{Node: n.ID, Bytes: map[string]int64{}}
		err = errors.Join(err, scan(n.Vitals, func(_ int, line string) {
			var now evidence.Vitals
			if json.Unmarshal([]byte(line), &now) != nil {
				return // a killed process left a torn line
			}
			if now.UnixMS <= began {
				v.Before = now
			}
			v.After = now
		}))
		for _, part := range []string{"raft", "state"} {
			v.Bytes[part] = child.DirSize(filepath.Join(n.Data, part))
		}
		all = append(all, v)
	}
	return all, err
}
