package cli

import (
	"bytes"
	"context"
	"os"
	"runtime"
	"runtime/pprof"
	"strings"
	"time"

	"encoding/json"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// vitalsEvery is how often a node records its resource use.
const vitalsEvery = 500 * time.Millisecond

// writeVitals periodically appends the process's resource use to a file. When ctx is done, it
// appends a last sample and dumps all goroutines to path+".goroutines".
func writeVitals(ctx context.Context, path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	ticker := time.NewTicker(vitalsEvery)
	go func() {
		defer f.Close()
		defer ticker.Stop()
		for {
			line, _ := json.Marshal(vitals())
			if _, err := f.Write(append(line, '\n')); err != nil {
				return // the disk is full; missing samples are not checked
			}
			select {
			case <-ticker.C:
				continue
			case <-ctx.Done():
			}
			line, _ = json.Marshal(vitals())
			var stacks bytes.Buffer
			_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
			_, _ = f.Write(append(line, '\n'))
			_ = os.WriteFile(path+".goroutines", stacks.Bytes(), 0o644)
			return
		}
	}()
	return nil
}

func vitals() evidence.Vitals {
	v := evidence.Vitals{PID: os.Getpid(), UnixMS: time.Now().UnixMilli(), Goroutines: runtime.NumGoroutine()}
	all, err := os.ReadDir("/proc/self/fd") // without /proc, files and sockets are not counted
	if err != nil {
		return v
	}
	for _, fd := range all {
		switch to, err := os.Readlink("/proc/self/fd/" + fd.Name()); {
		case err != nil:
		case strings.HasPrefix(to, "socket:"):
			v.Sockets++
		default:
			v.Files++
		}
	}
	return v
}
