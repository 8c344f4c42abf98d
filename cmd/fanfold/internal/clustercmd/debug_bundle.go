package clustercmd

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	maxBundleFile = 16 << 20 // per file; a longer log contributes only its tail
	bundleTimeout = 10 * time.Second
)

func debugBundleCmd(a *cli.App) *cobra.Command {
	var logs []string
	var data string
	cmd := &cobra.Command{
		Use:     "bundle [FILE]",
		Short:   "Collect a support bundle, without secrets",
		Example: cli.Examples("fanfold debug bundle support.tar.gz --log /var/log/fanfold.log"),
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		Long: "Writes a .tar.gz archive with each node's status and metrics, the queues, limits and workers, and\n" +
			"the output of `fanfold doctor`. It contains queue and task names, but no inputs, results, headers,\n" +
			"task logs, keys or certificates. --log adds the tail of a node's log file.",
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, args []string) (err error) {
			name := "fanfold-debug-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
			if len(args) > 0 {
				name = args[0]
			}
			f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
			if err != nil {
				return err
			}
			b := newBundle(f)
			b.cluster(cmd.Context(), client)
			// The evidence of a problem can quote a task's error, and that its input.
			b.value("doctor.json", append(checkCluster(cmd.Context(), a, false), checkMachine(data)...))
			for i, path := range logs {
				b.log(fmt.Sprintf("logs/%d-%s", i+1, filepath.Base(path)), path)
			}
			err = errors.Join(b.close(), f.Close())
			return a.Done(err, "wrote %s: review its contents before you share it", name)
		}),
	}
	cmd.Flags().StringSliceVar(&logs, "log", nil, "node log files to include")
	cmd.Flags().StringVar(&data, "data", "", "data directory of a node on this machine, to measure its disk")
	return cmd
}

// bundle writes a support archive. An item that cannot be collected is replaced by a file with the
// error.
type bundle struct {
	zip  *gzip.Writer
	tar  *tar.Writer
	errs []error
}

func newBundle(w io.Writer) *bundle {
	zip := gzip.NewWriter(w)
	return &bundle{zip: zip, tar: tar.NewWriter(zip)}
}

func (b *bundle) close() error {
	return errors.Join(errors.Join(b.errs...), b.tar.Close(), b.zip.Close())
}

func (b *bundle) add(name string, content []byte, err error) {
	if err != nil {
		name, content = name+".error", []byte(err.Error()+"\n")
	}
	err = b.tar.WriteHeader(&tar.Header{
		Name: path.Join("fanfold-debug", name), Mode: 0o600, Size: int64(len(content)), ModTime: time.Now(),
	})
	if err == nil {
		_, err = b.tar.Write(content)
	}
	b.errs = append(b.errs, err)
}

func (b *bundle) value(name string, v any) {
	content, err := json.MarshalIndent(v, "", "  ")
	b.add(name, content, err)
}

func (b *bundle) message(name string, m proto.Message, err error) {
	if err != nil {
		b.add(name, nil, err)
		return
	}
	content, err := protojson.MarshalOptions{Multiline: true, UseProtoNames: true}.Marshal(m)
	b.add(name, content, err)
}

func (b *bundle) cluster(ctx context.Context, client *apiclient.Client) {
	ctx, cancel := context.WithTimeout(ctx, 6*bundleTimeout)
	defer cancel()
	for i, p := range nodeProbes(client.Survey(ctx, bundleTimeout)) {
		dir := fmt.Sprintf("nodes/%d/", i+1)
		if p.Err != nil {
			b.add(dir+"status.json", nil, fmt.Errorf("%s: %w", p.Address, p.Err))
			continue
		}
		b.message(dir+"status.json", p.Status, nil)
		for _, what := range []string{"metrics", "readyz"} {
			content, err := fetch(ctx, client, p.Address, "/"+what)
			b.add(dir+what+".txt", content, err)
		}
	}
	queues, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListQueues, &apiv1.ListQueuesRequest{})
	b.message("queues.json", queues, err)
	limits, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListLimits, &apiv1.ListLimitsRequest{})
	b.message("limits.json", limits, err)
	workers, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers, &apiv1.ListWorkersRequest{})
	b.message("workers.json", workers, err)
}

func fetch(ctx context.Context, client *apiclient.Client, address, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, bundleTimeout)
	defer cancel()
	answer, err := client.Get(ctx, address, path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(answer.Body, maxBundleFile))
	return content, errors.Join(err, answer.Body.Close())
}

// secretPattern matches credentials in a log: passwords in URLs, the values of fields named like a
// key, token or password, and API tokens and webhook secrets anywhere.
var secretPattern = regexp.MustCompile(`(?i)(://[^/\s:@]*:)[^/\s@]+(@)|` +
	`((?:password|passwd|secret|token|authorization|api[_-]?key)["']?\s*[=:]\s*)(?:bearer\s+)?(?:"[^"]*"|[^\s,;]+)|` +
	`\b(?:ff|whsec)_[\w+/=]{20,}`)

// log adds the tail of a log file, with secrets removed.
func (b *bundle) log(name, path string) {
	f, err := os.Open(path)
	if err != nil {
		b.add(name, nil, err)
		return
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > maxBundleFile {
		_, _ = f.Seek(-maxBundleFile, io.SeekEnd)
	}
	content, err := io.ReadAll(io.LimitReader(f, maxBundleFile))
	b.add(name, secretPattern.ReplaceAll(content, []byte("$1$3[removed]$2")), err)
}
