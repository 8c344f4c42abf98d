package filemap

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Commands that run elsewhere get their files through the store, and give back what they have made the same way:
//
//	jobs/ID/map/in/HASH    an input, by a hash of its name
//	jobs/ID/map/out/FENCE  what an attempt has made: a report, as a line of JSON, and behind it the file, or what was printed
//
// The command itself is in headers of the job, which only they can set who may submit jobs.

const (
	// CommandTask and CommandQueue are where workers that allow commands take them from.
	CommandTask  = "map/command"
	CommandQueue = "commands"

	orderHeader = "map-command"
	storeHeader = "map-store"
	orderMax    = 6 << 10 // all headers of a job have 8 KiB
	transfers   = 8       // files on their way at once
	collectWait = time.Second
)

// order is the command.
type order struct {
	Args  []string `json:"args"`
	Shell bool     `json:"shell,omitempty"`
	Lines bool     `json:"lines,omitempty"` // the inputs are no files
}

// parcel is the input of an item.
type parcel struct {
	N    int    `json:"n"`
	Name string `json:"name"`           // as wired makes it
	Made string `json:"made,omitempty"` // name of the file to give back; "": what was printed
}

// report goes before what an attempt has made.
type report struct {
	Name  string   `json:"name"`
	N     int      `json:"n"`
	Args  []string `json:"args"`
	End   ending   `json:"end"`
	Error string   `json:"error,omitempty"`
	// Printed is what a command has printed that writes its file itself.
	Printed string `json:"printed,omitempty"`
	Size    int64  `json:"size"`
	Sum     string `json:"sum"`
}

func folderOf(job string) string { return "jobs/" + job + "/map/" }

func inputFile(job, name string) string {
	sum := sha256.Sum256([]byte(name))
	return folderOf(job) + "in/" + hex.EncodeToString(sum[:16])
}

// elsewhere runs the commands on workers that were started with --allow-commands.
type elsewhere struct {
	client   *sdk.Client
	runner   *runner
	files    bool
	partial  bool // not all results are needed
	store    data.Store
	address  string
	order    []byte
	workflow *sdk.Workflow[[]parcel, []done]
	received string // file that lists the job, and the inputs whose results are here

	keys    map[string]string // of contents, as they were sent
	has     map[string]bool   // results that are here
	cancel  context.CancelFunc
	working sync.WaitGroup
	failed  chan error
}

func newElsewhere(client *sdk.Client, r *runner, n note, c Config) (*elsewhere, error) {
	address, err := data.Address()
	if err != nil {
		return nil, err
	}
	e := &elsewhere{client: client, runner: r, files: c.Pattern != "", partial: c.Need != nil, address: address, received: n.path + ".received", keys: map[string]string{}, failed: make(chan error, 1)}
	if e.store, err = data.Open(address); err != nil {
		return nil, exit.With(exit.Usage, "", err)
	}
	if e.order, err = json.Marshal(order{r.command.args, r.command.shell, !e.files}); err != nil {
		return nil, err
	}
	if len(e.order) > orderMax {
		return nil, exit.Usagef("the command is longer than %d bytes: put it in a script on the workers", orderMax)
	}
	options := []sdk.EachOption{sdk.StepName("run"), sdk.RunAll(), sdk.Queue(CommandQueue), retry(c)}
	if c.CopySlow {
		options = append(options, sdk.CopySlow())
	}
	if c.Need != nil {
		options = append(options, c.Need)
	}
	if c.Parallel > 0 {
		options = append(options, sdk.MaxParallel(c.Parallel))
	}
	task := sdk.Declare[parcel, done](CommandTask)
	e.workflow = sdk.NewWorkflow("map", func(all sdk.Ref[[]parcel]) sdk.Ref[[]done] { return sdk.Each(all, task, options...) })
	return e, nil
}

func (e *elsewhere) submit(ctx context.Context, id string, names []string) error {
	if err := e.send(ctx, id, names); err != nil {
		return err
	}
	parcels := make([]parcel, len(names))
	for i, name := range names {
		parcels[i] = parcel{N: e.runner.in.numbers[name], Name: name}
		if e.runner.in.output != "" {
			parcels[i].Made = wired(filepath.Base(e.runner.in.target(name)))
		}
	}
	_, err := e.workflow.Submit(ctx, e.client, parcels, sdk.JobID(id), sdk.Header(orderHeader, string(e.order)), sdk.Header(storeHeader, e.address))
	return err
}

// send puts the inputs into the store, but for those that are there as they are here.
func (e *elsewhere) send(ctx context.Context, id string, names []string) error {
	if !e.files {
		return nil
	}
	there := map[string]data.Entry{}
	for f, err := range e.store.List(ctx, folderOf(id)+"in/") {
		if err != nil {
			return err
		}
		there[f.Name] = f
	}
	var mu sync.Mutex
	sent := uint64(0)
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(transfers)
	for _, name := range names {
		all.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			path := e.runner.in.path(name)
			key, err := e.runner.memory.key(name)
			if err == nil {
				err = e.put(ctx, path, inputFile(id, name), there)
			}
			if err != nil {
				return fmt.Errorf("upload %s to the data store: %w", path, err)
			}
			mu.Lock()
			defer mu.Unlock()
			e.keys[name] = key
			if sent++; sent%100 == 0 || sent == uint64(len(names)) {
				e.runner.display.Show(progress.Bar{Label: "send", State: "STARTED", Done: sent, Total: uint64(len(names))})
			}
			return nil
		})
	}
	return all.Wait()
}

func (e *elsewhere) put(ctx context.Context, path, name string, there map[string]data.Entry) error {
	file, err := openInput(ctx, path)
	if err != nil {
		return err
	}
	defer file.Close()
	if info, err := os.Stat(path); err == nil {
		if old, ok := there[name]; ok && old.Size == info.Size() && old.Changed.After(info.ModTime()) {
			return nil
		}
	}
	to, err := e.store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer to.Abort()
	if _, err := io.Copy(to, file); err != nil {
		return err
	}
	return to.Commit(true)
}

// openInput opens a file of this machine or of a bucket.
func openInput(ctx context.Context, path string) (io.ReadCloser, error) {
	if !strings.Contains(path, "://") {
		return os.Open(path)
	}
	cut := strings.LastIndexByte(path, '/') + 1
	bucket, err := data.Open(path[:cut])
	if err != nil {
		return nil, err
	}
	return bucket.Read(ctx, path[cut:], 0, -1)
}

func (e *elsewhere) inputs(doc []byte) ([]string, error) {
	var all []parcel
	err := json.Unmarshal(doc, &all)
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].Name
	}
	return names, err
}

// again sends what has changed since, for that may be why it failed.
func (e *elsewhere) again(ctx context.Context, id string, names []string) error {
	if err := e.readReceived(id); err != nil {
		return err
	}
	return e.send(ctx, id, e.missing(names))
}

func (e *elsewhere) settled(id string, names []string) bool {
	return e.readReceived(id) == nil && len(e.missing(names)) == 0
}

func (e *elsewhere) missing(names []string) (lost []string) {
	for _, name := range names {
		if !e.has[name] {
			lost = append(lost, name)
		}
	}
	return lost
}

// readReceived finds out which results of a job an earlier process has received.
func (e *elsewhere) readReceived(id string) error {
	e.has = map[string]bool{}
	doc, err := os.ReadFile(e.received)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for i, line := range strings.Split(string(doc), "\n") {
		if i == 0 && line != id {
			return nil
		}
		if name, err := strconv.Unquote(line); err == nil {
			e.has[name] = true
		}
	}
	return nil
}

func (e *elsewhere) work(ctx context.Context, id string) {
	ctx, e.cancel = context.WithCancel(ctx)
	e.working.Go(func() {
		err := e.readReceived(id)
		for err == nil {
			if err = e.collect(ctx, id); err == nil {
				select {
				case <-ctx.Done():
					return
				case <-time.After(collectWait):
				}
			}
		}
		if ctx.Err() == nil {
			e.failed <- err
		}
	})
}

func (e *elsewhere) ended() chan error { return e.failed }

func (e *elsewhere) stop() error {
	if e.cancel != nil {
		e.cancel()
		e.cancel = nil
	}
	e.working.Wait()
	return nil
}

func (e *elsewhere) finish(ctx context.Context, id string, names []string, items uint64, succeeded bool) ([]string, error) {
	if err := e.stop(); err != nil {
		return nil, err
	}
	if err := e.collect(ctx, id); err != nil || !succeeded {
		return nil, err
	}
	lost := e.missing(names)
	if e.partial && uint64(len(names)-len(lost)) >= items {
		for _, name := range lost { // is needed no more
			if err := e.note(id, name); err != nil {
				return nil, err
			}
		}
		lost = nil
	}
	if len(lost) > 0 {
		e.runner.display.Note(fmt.Sprintf("%d results are missing from the data store and will be recomputed", len(lost)))
	}
	return lost, e.store.Remove(ctx, "jobs/"+id+"/")
}

// collect receives what has been made since.
func (e *elsewhere) collect(ctx context.Context, id string) error {
	var all []string
	for f, err := range e.store.List(ctx, folderOf(id)+"out/") {
		if err != nil {
			return err
		}
		all = append(all, f.Name)
	}
	for _, file := range all {
		name, err := e.receive(ctx, file)
		if err == nil && name != "" {
			err = e.note(id, name)
			if err == nil && e.files {
				err = e.store.Remove(ctx, inputFile(id, name))
			}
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

func (e *elsewhere) note(id, name string) error {
	if len(e.has) == 0 {
		if err := os.WriteFile(e.received, []byte(id+"\n"), 0o600); err != nil {
			return err
		}
	}
	file, err := os.OpenFile(e.received, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "%q\n", name)
	e.has[name] = true
	return errors.Join(err, file.Close())
}

// receive puts what an attempt has made in its place, and returns the name of its input; "" if there is nothing, or it is damaged.
func (e *elsewhere) receive(ctx context.Context, file string) (string, error) {
	from, err := e.store.Read(ctx, file, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer from.Close()
	content := bufio.NewReaderSize(from, 64<<10)
	line, err := content.ReadBytes('\n')
	var r report
	if err != nil || json.Unmarshal(line, &r) != nil || e.runner.in.numbers[r.Name] == 0 || e.has[r.Name] {
		return "", nil // damaged, its input has gone, or another attempt was first
	}
	e.runner.log.add(r.N, r.End, r.Args)
	target := ""
	if r.Error == "" && e.runner.in.output != "" {
		target = e.runner.in.target(r.Name)
	}
	out, err := e.unpack(ctx, r, content, target)
	if err != nil || out == nil {
		return "", err
	}
	defer out.Close()
	if r.Printed != "" {
		if err := e.runner.display.Above(func() error { _, err := io.WriteString(e.runner.out, r.Printed); return err }); err != nil {
			return "", err
		}
	}
	if r.End.Said != "" || out.toScreen && r.Size > 0 {
		if err := e.runner.show(*out, r.End.Said); err != nil {
			return "", err
		}
	}
	e.runner.mu.Lock()
	defer e.runner.mu.Unlock()
	if r.Error != "" {
		e.runner.failed[r.Name] = errors.New(r.Error)
		return "", nil
	}
	delete(e.runner.failed, r.Name)
	if key := e.keys[r.Name]; key != "" {
		if err := e.runner.memory.keep(ctx, r.Name, key, target, out); err != nil {
			return "", err
		}
	}
	return r.Name, nil
}

// unpack writes what a report is about to its target, or to a file without a name; nil: it is damaged.
func (e *elsewhere) unpack(ctx context.Context, r report, from io.Reader, target string) (*product, error) {
	if target == "" {
		out, err := spool("", false)
		if err != nil {
			return nil, err
		}
		if whole, err := copyWhole(out, from, r); !whole || err != nil {
			return nil, errors.Join(err, out.Close())
		}
		return &out, nil
	}
	if whole, err := replace(ctx, target, true, func(to io.Writer) (bool, error) { return copyWhole(to, from, r) }); !whole || err != nil {
		return nil, err
	}
	file, err := os.Open(target)
	return &product{File: file}, err
}

func copyWhole(to io.Writer, from io.Reader, r report) (bool, error) {
	n, sum, err := copySum(to, from)
	return n == r.Size && sum == r.Sum, err
}

// packReport writes a report and what it is about, as receive reads it. content may be nil.
func packReport(to io.Writer, r report, content *os.File) (err error) {
	var body io.ReadSeeker = strings.NewReader("")
	if content != nil {
		body = content
	}
	if _, err = body.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if r.Size, r.Sum, err = copySum(io.Discard, body); err != nil {
		return err
	}
	if _, err = body.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err = json.NewEncoder(to).Encode(r); err != nil { // one line
		return err
	}
	_, err = io.Copy(to, body)
	return err
}
