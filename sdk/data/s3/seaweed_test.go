package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	workerVariable = "FANFOLD_TEST_WORKER" // the cluster's address
	victimVariable = "FANFOLD_TEST_VICTIM"
	setupVariable  = "FANFOLD_TEST_SETUP" // a key of workerSetups
)

// workerSetups has the workers that differ from the usual one.
var workerSetups = map[string]func(*sdk.Client) *sdk.Worker{}

var mapped int // by the victim, which has one slot

var countWords = data.MapReduce("seaweed.words", func(_ context.Context, line string, emit func(string, int)) error {
	if os.Getenv(victimVariable) != "" {
		if mapped++; mapped == 25_000 { // after some splits, and inside one
			fmt.Println("kill me")
			time.Sleep(time.Hour)
		}
	}
	for word := range strings.FieldsSeq(line) {
		emit(word, 1)
	}
	return nil
}, func(_ context.Context, _ string, counts iter.Seq[int]) (n int, _ error) {
	for count := range counts {
		n += count
	}
	return n, nil
})

func runWorker() {
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{os.Getenv(workerVariable)}})
	if err != nil {
		log.Fatal(err)
	}
	if setup := workerSetups[os.Getenv(setupVariable)]; setup != nil {
		log.Fatal(setup(client).Run(context.Background()))
	}
	slots := 8
	if os.Getenv(victimVariable) != "" {
		slots = 1
	}
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Slots: slots})
	worker.Register(countWords, allToAll)
	log.Fatal(worker.Run(context.Background()))
}

func start(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

func freePorts(t testing.TB, n int) (ports []string) {
	addresses, err := child.Ports(n)
	must(t, err)
	for _, address := range addresses {
		ports = append(ports, strings.TrimPrefix(address, "127.0.0.1:"))
	}
	return ports
}

// startSeaweed runs SeaweedFS on loopback with one bucket, and points the environment at it.
func startSeaweed(t *testing.T) *store {
	weed, err := exec.LookPath("weed")
	if err != nil || testing.Short() {
		t.Skip("this test needs SeaweedFS (weed)")
	}
	dir := t.TempDir()
	identities := filepath.Join(dir, "s3.json")
	must(t, os.WriteFile(identities, []byte(`{"identities": [{"name": "me", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": "me", "secretKey": "secret"}]}]}`), 0o600))
	args := []string{"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-s3", "-s3.config=" + identities, "-s3.port.iceberg=0",
		"-filer.localSocket=" + filepath.Join(dir, "f"), "-s3.localSocket=" + filepath.Join(dir, "s")}
	ports := freePorts(t, 8)
	for i, flag := range []string{"s3.port", "s3.port.grpc", "master.port", "master.port.grpc",
		"volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"} {
		args = append(args, "-"+flag+"="+ports[i])
	}
	server, output := exec.Command(weed, args...), new(bytes.Buffer)
	server.Dir, server.Env, server.Stderr = dir, []string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true"}, output
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("SeaweedFS: %s", output.Bytes()[max(0, output.Len()-2000):])
		}
	})
	start(t, server)
	s := connect(t, "http://127.0.0.1:"+ports[0])
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		err := s.do(ctx, "create", "", func(c *s3.Client, options option) error {
			_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &s.bucket}, options)
			return err
		})
		if failed, ok := errors.AsType[*requestError](err); err == nil || (ok && failed.status == http.StatusConflict) {
			s.pause = 200 * time.Millisecond
			return s
		} else if ctx.Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// awaitListener waits for a process to start. A new client gives up sooner than a busy machine needs.
func awaitListener(t testing.TB, address string) {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			must(t, conn.Close())
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// startNode starts a node's process, and returns a client and a source of workers' commands.
func startNode(t testing.TB, store string) (*sdk.Client, func() *exec.Cmd) {
	fanfold, err := exec.LookPath("fanfold")
	if err != nil {
		t.Skip("this test needs the fanfold command")
	}
	ports := freePorts(t, 2)
	address := "127.0.0.1:" + ports[0]
	start(t, exec.Command(fanfold, "server", "--id", "n1", "--data", t.TempDir(), "--api", address, "--raft", "127.0.0.1:"+ports[1]))
	awaitListener(t, address)
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{address}})
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client, func() *exec.Cmd {
		cmd, dir := exec.Command(os.Args[0]), t.TempDir()
		cmd.Path, err = os.Executable()
		must(t, err)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), workerVariable+"="+address, data.AddressVariable+"="+store,
			"HOME="+dir, "TMPDIR="+dir, "XDG_CACHE_HOME="+dir,
			"GOGC=100") // a real worker's, because its memory is measured
		return cmd
	}
}

func checkJob(t *testing.T, s *store) {
	want := map[string]int{}
	for file := range 4 {
		var text []byte
		for i := range 50_000 {
			word := fmt.Sprint("w", (i*7+file)%1000)
			text = append(text, word+" all\n"...)
			want[word]++
			want["all"]++
		}
		must(t, put(t, s, fmt.Sprint("in/", file, ".txt"), text))
	}
	client, newWorker := startNode(t, "s3://bucket/work")
	victim := newWorker()
	victim.Env = append(victim.Env, victimVariable+"=1")
	said, err := victim.StdoutPipe()
	must(t, err)
	start(t, victim)
	source := data.Lines("s3://bucket/some folder/in")
	source.SplitBytes = 100_000
	job, err := countWords.Submit(t.Context(), client, source)
	must(t, err)
	_, err = said.Read(make([]byte, 1))
	must(t, err)
	start(t, newWorker())
	start(t, newWorker())
	must(t, victim.Process.Kill())
	table, err := job.Await(t.Context())
	must(t, err)
	got := map[string]int{}
	for row, err := range table.All(t.Context()) {
		must(t, err)
		got[row.Key] = row.Value
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
