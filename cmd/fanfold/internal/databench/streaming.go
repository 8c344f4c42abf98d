package databench

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/streaming"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// The streaming workloads compare `fanfold mapreduce --remote`, with its default settings, to a
// shell pipeline of the same commands. Their outputs must be equal byte for byte.

// streamQueue is the queue of the benchmark's workers.
const streamQueue = "default"

var streamWords = streaming.Spec{Mapper: `awk '{ for (i = 1; i <= NF; i++) print $i }'`, Reducer: "uniq -c"}

// streamLogs computes the requests, server errors and bytes of each path.
var streamLogs = streaming.Spec{
	Mapper: `python3 -c '
import sys
def main():
    write = sys.stdout.write
    for line in sys.stdin:
        fields = line.split()
        write(f"{fields[6]}\t{fields[8]}\t{fields[9]}\n")
main()'`,
	Reducer: `python3 -c '
import itertools, sys
def main():
    for path, rows in itertools.groupby((line.split("\t") for line in sys.stdin), lambda row: row[0]):
        requests = errors = sent = 0
        for _, status, size in rows:
            requests += 1
            errors += status >= "500"
            sent += int(size)
        print(path, requests, errors, sent, sep="\t")
main()'`,
}

// streamJoin adds the customer's name to each order. The tag sorts a customer before its orders.
var streamJoin = streaming.Spec{
	Mapper:  `awk -F '\t' 'NF == 2 { print $1 "\tA\t" $2; next } { print $2 "\tB\t" $1 "\t" $3 "\t" $4 }'`,
	Reducer: `awk -F '\t' '$2 == "A" { id = $1; name = $3; next } $1 == id { print $3 "\t" name "\t" $4 "\t" $5 }'`,
}

var errNoProgram = errors.New("a program that it needs is not installed")

func streamed(name string, input func(*machine) ([]string, int64, error), spec streaming.Spec) workload {
	return workload{name, func(m *machine) ([]string, int64, error) {
		for _, program := range []string{"sh", "sort", strings.Fields(spec.Mapper)[0]} {
			if _, err := exec.LookPath(program); err != nil {
				return nil, 0, fmt.Errorf("%w: %s", errNoProgram, program)
			}
		}
		return input(m)
	}, func(ctx context.Context, paths []string, out string) error {
		line := fmt.Sprintf(`cat "$@" | %s | LC_ALL=C sort --parallel=2 | %s > "$0"`, spec.Mapper, spec.Reducer)
		cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", line, out}, paths...)...)
		cmd.Env = append(os.Environ(), "TMPDIR="+filepath.Dir(out))
		if said, err := cmd.CombinedOutput(); err != nil || len(said) > 0 {
			return errors.Join(fmt.Errorf("the pipeline has failed: %.1000s", said), err)
		}
		return nil
	}, func(ctx context.Context, m *machine, paths []string) (jobOutput, error) {
		return m.stream(ctx, spec, paths)
	}}
}

func (m *machine) stream(ctx context.Context, spec streaming.Spec, paths []string) (jobOutput, error) {
	path := filepath.Join(m.Dir, "streamed")
	out, err := os.Create(path)
	if err != nil {
		return jobOutput{}, err
	}
	defer out.Close()
	var job string
	killed := make(chan error, 1)
	err = streaming.Run(ctx, streaming.Config{Spec: spec, Inputs: paths, Attempts: 3, Fresh: true, Remote: true, RemoteQueue: streamQueue,
		Out: out, Err: io.Discard, Cluster: strings.Join(m.cluster.Addresses(), ","),
		Connect: func(context.Context, string) (*sdk.Client, func() error, error) {
			return m.client, func() error { return nil }, nil
		},
		Submitted: func(id string) {
			job = id
			go func() { killed <- m.killAtHalf(ctx, id) }()
		}})
	if err != nil {
		return jobOutput{}, err
	}
	var table data.Table[struct{}, string]
	doc, err := m.client.Result(ctx, job)
	if err == nil {
		err = json.Unmarshal(doc, &table)
	}
	return jobOutput{table.Stored, func(_ context.Context, to *bufio.Writer) error {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		_, err = io.Copy(to, file)
		return errors.Join(err, to.Flush())
	}, func(ctx context.Context) error { return errors.Join(table.Remove(ctx), os.Remove(path)) }}, errors.Join(err, <-killed)
}

// logs generates a web server's access log, in which a few of 100,000 paths get most requests.
func (m *machine) logs() ([]string, int64, error) {
	return m.file("logs", func() (string, error) {
		random := rand.New(rand.NewPCG(2, 0))
		paths, statuses := rand.NewZipf(random, 1.1, 10, 99_999), []int{200, 200, 200, 200, 200, 304, 404, 500}
		return m.writeLines("access.log", func(to []byte, n int) []byte {
			return fmt.Appendf(to, "10.%d.%d.%d - - [05/Mar/2024:%02d:%02d:%02d +0000] "+
				"\"GET /products/%d HTTP/1.1\" %d %d \"-\" \"Mozilla/5.0 (X11; Linux x86_64)\"\n",
				random.IntN(256), random.IntN(256), random.IntN(256), n/360_000%24, n/6000%60, n/100%60,
				paths.Uint64(), statuses[random.IntN(len(statuses))], random.IntN(100_000))
		})
	})
}

// sales generates a file with a customer on every tenth line, and orders of random customers on the
// others.
func (m *machine) sales() ([]string, int64, error) {
	return m.file("sales", func() (string, error) {
		random, customers := rand.New(rand.NewPCG(3, 0)), max(1, m.Bytes/750)
		return m.writeLines("sales.tsv", func(to []byte, n int) []byte {
			if n%10 == 0 {
				return fmt.Appendf(to, "c%d\tCustomer %x\n", n/10, random.Uint64())
			}
			return fmt.Appendf(to, "o%d\tc%d\t%d.%02d\tarticle %x, shipped from warehouse %d\n",
				n, random.Int64N(customers), random.IntN(1000), random.IntN(100), random.Uint64(), random.IntN(50))
		})
	})
}

// writeLines writes a file of the configured size.
func (m *machine) writeLines(name string, line func(to []byte, n int) []byte) (string, error) {
	path := filepath.Join(m.Dir, name)
	return path, write(path, func(to *bufio.Writer) error {
		for n, size := 0, int64(0); size < m.Bytes; n++ {
			written, err := to.Write(line(to.AvailableBuffer(), n))
			size += int64(written)
			if err != nil {
				return err
			}
		}
		return nil
	})
}
