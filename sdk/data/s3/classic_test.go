package s3

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

const classicDir = "../../../docs/examples/classic"

func output(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		t.Errorf("%v: %v: %s", cmd.Args, err, &log)
	}
	return out
}

// uploadClassicInputs returns the files with DuckDB's answers.
func uploadClassicInputs(t *testing.T, s *store) (answers []string) {
	scripts, err := filepath.Abs(classicDir)
	must(t, err)
	duckdb := exec.Command("sh", "-c", `cat "$0/inputs.sql" "$0/answers.sql" | SCALE=2500 duckdb -bail`, scripts)
	duckdb.Dir = t.TempDir()
	output(t, duckdb)
	files, err := os.ReadDir(duckdb.Dir)
	must(t, err)
	for _, file := range files {
		path := filepath.Join(duckdb.Dir, file.Name())
		if strings.HasSuffix(path, ".answer") {
			answers = append(answers, path)
			continue
		}
		content, err := os.ReadFile(path)
		must(t, err)
		must(t, put(t, s, "in/"+file.Name(), content))
	}
	return answers
}

// Three nodes and three workers share only SeaweedFS. One worker has a wrong secret, and the other
// two and the leader are killed in turn.
func TestClassicJobs(t *testing.T) {
	for _, program := range []string{"fanfold", "duckdb"} {
		if _, err := exec.LookPath(program); err != nil || os.Getenv("FANFOLD_TEST_NIGHTLY") == "" {
			t.Skip("this test needs FANFOLD_TEST_NIGHTLY=1 and " + program)
		}
	}
	answers := uploadClassicInputs(t, startSeaweed(t))
	if len(answers) != 14 {
		t.Fatalf("there are %d answers", len(answers))
	}
	classic := filepath.Join(t.TempDir(), "classic")
	build := exec.Command("go", "build", "-o", classic, classicDir)
	build.Env = originalEnvironment
	output(t, build)
	addresses, err := child.Ports(6)
	must(t, err)
	nodes := child.Layout(t.TempDir(), addresses)
	t.Setenv("FANFOLD_ADDR", nodes[0].API+","+nodes[1].API+","+nodes[2].API)
	t.Setenv("FANFOLD_DATA", "s3://bucket/work")
	running := map[string]*exec.Cmd{}
	restart := func(name string) {
		if old := running[name]; old != nil {
			_ = old.Process.Kill()
			_ = old.Wait()
		}
		cmd, home := exec.Command(classic, "worker", name), t.TempDir()
		if i := slices.IndexFunc(nodes, func(n child.Node) bool { return n.ID == name }); i >= 0 {
			cmd = exec.Command("fanfold", child.Cluster{Command: []string{"server"}, Peers: nodes}.Args(nodes[i])...)
		}
		cmd.Dir, cmd.Env = home, append(os.Environ(), "HOME="+home, "TMPDIR="+home, "XDG_CACHE_HOME="+home)
		if name == "bad" {
			cmd.Env = append(cmd.Env, "AWS_SECRET_ACCESS_KEY=wrong")
		}
		start(t, cmd)
		running[name] = cmd
	}
	for _, name := range []string{"n1", "n2", "n3", "bad", "w1", "w2"} {
		restart(name)
	}
	limit := 8 * time.Minute
	if deadline, ok := t.Deadline(); ok { // a test that times out would leave its processes behind
		limit = min(limit, time.Until(deadline)-10*time.Second)
	}
	ctx, finished := context.WithTimeout(t.Context(), limit)
	defer finished()
	leader := func() string {
		var status struct {
			Leader string `json:"leader_id"`
		}
		child.Poll(ctx, func() bool {
			doc, _ := exec.CommandContext(ctx, "fanfold", "cluster", "status", "-o", "json").Output()
			return json.Unmarshal(doc, &status) == nil && status.Leader != ""
		})
		return status.Leader
	}
	leader()
	var jobs sync.WaitGroup
	defer jobs.Wait()
	for i, answer := range answers {
		jobs.Go(func() {
			name := strings.TrimSuffix(filepath.Base(answer), ".answer")
			got := output(t, exec.CommandContext(ctx, classic, fmt.Sprint("-parquet=", i%2 == 0), "-output=s3://bucket/"+name, name, "s3://bucket/some folder/in"))
			if want, err := os.ReadFile(answer); err != nil || len(want) == 0 || !bytes.Equal(got, want) {
				t.Errorf("%s printed %d bytes, %.200q, and DuckDB %d, %.200q: %v", name, len(got), got, len(want), want, err)
			}
		})
	}
	go func() {
		jobs.Wait()
		finished()
	}()
	kills := 0
	for ; ctx.Err() == nil; kills++ {
		time.Sleep(2 * time.Second)
		if victim := []string{"w1", leader(), "w2"}[kills%3]; victim != "" {
			restart(victim)
		}
	}
	if t.Logf("%d kills", kills); kills <= 3 {
		t.Error("the jobs have finished before every kind of process was killed")
	}
}

// originalEnvironment has the home directory with Go's caches.
var originalEnvironment = os.Environ()
