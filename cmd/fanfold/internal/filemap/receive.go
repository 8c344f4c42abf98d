package filemap

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
)

// collect processes the job's reports in the data store, and deletes them.
func (e *remoteExecutor) collect(ctx context.Context, id string) error {
	var all []string
	for f, err := range e.store.List(ctx, jobPrefix(id)+"out/") {
		if err != nil {
			return err
		}
		if !strings.HasPrefix(path.Base(f.Name), ".") { // a dot file is still being written
			all = append(all, f.Name)
		}
	}
	for _, file := range all {
		in, err := e.receive(ctx, file)
		if err == nil && in != nil && e.runner.in.files {
			err = e.store.Remove(ctx, inputFile(id, in.key))
		}
		if err == nil {
			err = e.store.Remove(ctx, file)
		}
		if err != nil {
			return fmt.Errorf("download a result: %w", err)
		}
	}
	return nil
}

// receive processes one report. It returns the input if the report completed it, and otherwise nil.
func (e *remoteExecutor) receive(ctx context.Context, file string) (*input, error) {
	from, err := e.store.Read(ctx, file, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer from.Close()
	content := bufio.NewReaderSize(from, 64<<10)
	line, err := content.ReadBytes('\n')
	if err != nil && err != io.EOF {
		return nil, err
	}
	var r report
	if err != nil || json.Unmarshal(line, &r) != nil {
		return nil, nil // damaged: the input is recomputed
	}
	in := e.runner.in.byKey[r.Name]
	if in == nil || e.outdated[in] || e.runner.succeeded(in) {
		return nil, nil
	}
	e.runner.log.add(r.N, r.End, r.Args)
	e.runner.diagnose(in, r.End.Stderr)
	if r.Error != "" {
		e.runner.fail(in, r.End, r.Printed, errors.New(r.Error))
		return nil, nil
	}
	result := &record{}
	if e.runner.in.files {
		result.Stamps = []string{in.listed}
	}
	stdout, whole, err := e.runner.fetchOutput(ctx, in, result, func(to io.Writer) (int64, bool, error) {
		n, sum, err := copySum(to, content)
		return n, n == r.Size && sum == r.Sum, err
	})
	if !whole || err != nil {
		return nil, err
	}
	output := in.target
	if stdout != nil {
		output = stdout.Name()
	} else if r.Printed != "" {
		if stdout, err = e.runner.journal.spool(); err == nil {
			_, err = stdout.WriteString(r.Printed)
		}
	}
	if key := e.cacheKeys[in]; key != "" && err == nil {
		err = e.runner.cache.put(ctx, in, key, output)
	}
	if err != nil {
		if stdout != nil {
			discard(stdout)
		}
		return nil, err
	}
	return in, e.runner.succeed(in, result, stdout)
}
