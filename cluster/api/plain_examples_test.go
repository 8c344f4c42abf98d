package api

import (
	"bytes"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// exampleCase is the body of a handler, and a part of the error with which its job must fail.
type exampleCase struct{ body, want string }

// The example workers of the manual, with a handler that logs its input and evaluates it.
func TestPlain_ExampleWorkersRunAFaultyTaskOnce(t *testing.T) {
	for program, example := range map[string]struct {
		file, anchor, handler string
		faulty                []exampleCase
		slow                  string
		healthy               string // prints "!", and returns 42 after SIGTERM
	}{
		"node": {
			file: "worker.mjs", anchor: "const handlers = {\n",
			handler: "a: (body) => { console.log(body); return eval(`(async () => { ${body} })()`); },\n",
			faulty: []exampleCase{
				{`throw {message: {detail: "x"}}`, "[object Object]"}, {`throw {name: 5, message: "five"}`, "five"},
				{`throw Object.create(null)`, "has no text"}, {`await Promise.reject()`, "undefined"},
				{`return {id: 5n}`, "BigInt"}, {`const a = {}; a.a = a; return a`, "circular"},
				{`return "x".repeat(66 << 20)`, "exceeds 64 MiB"},
			},
			slow:    `await new Promise((done) => setTimeout(done, 50))`,
			healthy: `await new Promise((done) => { process.on("SIGTERM", done); process.stdout.write("!"); }); return 42`,
		},
		"ruby": {
			file: "worker.rb", anchor: "HANDLERS = {\n",
			handler: `"a" => ->(body, _) { $stdout.syswrite("#{body}\n"); eval(body) },` + "\n",
			faulty: []exampleCase{
				{`raise NotImplementedError`, "NotImplementedError"}, {`require "missing"`, "LoadError"}, {`exit`, "SystemExit"},
				{`raise "bad \xFF".b`, "bad \uFFFD"}, {`0.0/0`, "NaN"}, {`"x" * (66 << 20)`, "exceeds 64 MiB"},
			},
			slow:    `sleep 0.05`,
			healthy: `q = Queue.new; old = trap("TERM") { old.call; q << 42 }; $stdout.syswrite("!"); q.pop`,
		},
	} {
		t.Run(program, func(t *testing.T) {
			if _, err := exec.LookPath(program); err != nil || runtime.GOOS == "windows" {
				t.Skipf("it needs %s and signals", program)
			}
			t.Parallel()
			source, err := os.ReadFile("../../docs/examples/http/" + example.file)
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), example.file)
			if err := os.WriteFile(file, []byte(strings.Replace(string(source), example.anchor, example.anchor+example.handler, 1)), 0o600); err != nil {
				t.Fatal(err)
			}
			w := newServerWorld(t)
			w.upgrade()
			worker := exec.CommandContext(t.Context(), program, file)
			worker.Env = append(os.Environ(), "FANFOLD_ADDR="+strings.TrimPrefix(w.follower.url, "http://"))
			worker.Stderr = t.Output()
			stdout, err := worker.StdoutPipe()
			if err == nil {
				err = worker.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = worker.Wait() }) // the test's context has killed it, unless it has exited

			for _, c := range example.faulty {
				w.wantOutcome(w.plainOK("/v1/jobs", `{"task":"a","maxAttempts":1,"input":%q}`, c.body).ID, http.StatusUnprocessableEntity, c.want)
			}
			slow := w.plainOK("/v1/jobs", `{"task":"a","maxAttempts":1,"timeoutMs":10,"input":%q}`, example.slow).ID
			w.wantOutcome(slow, http.StatusUnprocessableEntity, "fanfold.Timeout")

			healthy := w.plainOK("/v1/jobs", `{"task":"a","input":%q}`, example.healthy).ID
			var ran []byte
			for !bytes.HasSuffix(ran, []byte("\n!")) {
				more := make([]byte, 4096)
				n, err := stdout.Read(more)
				if err != nil {
					t.Fatalf("the worker has exited: %v", err)
				}
				ran = append(ran, more[:n]...)
			}
			if got, want := bytes.Count(ran, []byte("\n")), len(example.faulty)+2; got != want {
				t.Errorf("%d runs of %d tasks:\n%s", got, want, ran)
			}
			if err := worker.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			w.wantOutcome(healthy, http.StatusOK, "42")
			if err := worker.Wait(); err != nil {
				t.Errorf("after SIGTERM: %v", err)
			}
			if list, err := w.client.ListWorkers(t.Context(), connect.NewRequest(&apiv1.ListWorkersRequest{})); err != nil || len(list.Msg.Workers) > 0 {
				t.Errorf("the session was not closed: %v, %v", list, err)
			}
		})
	}
}
