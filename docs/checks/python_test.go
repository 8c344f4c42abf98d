//go:build full

package checks_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPython_AgainstANode runs the tests of the Python package.
func TestPython_AgainstANode(t *testing.T) {
	t.Parallel()
	if out, err := python(t, node(t), "-m", "unittest", "discover", "-s", "tests").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestPython_ThePageRuns finds each block of the page in the examples, and runs those that need
// only the standard library. .ci/python runs the others.
func TestPython_ThePageRuns(t *testing.T) {
	t.Parallel()
	var code string
	for _, file := range []string{"tasks.py", "submit.py", "shop.py", "test_shop.py"} {
		code += read(t, "examples/python/"+file)
	}
	blocks := pythonBlock.FindAllStringSubmatch(read(t, "python.md"), -1)
	if len(blocks) < 4 {
		t.Errorf("the page shows %d pieces of Python", len(blocks))
	}
	for _, m := range blocks {
		if !strings.Contains(code, m[1]) {
			t.Errorf("the page has code that is not in docs/examples/python:\n%s", m[1])
		}
	}
	address := node(t)
	worker := python(t, address, "../../docs/examples/python/tasks.py")
	var said bytes.Buffer
	worker.Stderr = &said
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	out, err := python(t, address, "../../docs/examples/python/submit.py").CombinedOutput()
	if want := "4\n6\nnot needed\nthere is no word\n20\n"; err != nil || withoutNoWorker(out) != want {
		t.Errorf("%v\n%s", err, out)
	}
	if err := errors.Join(worker.Process.Signal(os.Interrupt), worker.Wait()); err != nil {
		t.Errorf("the worker: %v\n%s", err, said.String())
	}
}

// The token ends with a newline, as it does when it is read from a file.
func TestPython_AWorkerAndAClientShowTheirToken(t *testing.T) {
	t.Parallel()
	const program = `
import base64, hashlib, threading
from fanfold import Client, Error, Task, Worker
double = Task("double", lambda n: 2 * n)
Client().nodes.call("CreateToken", {"name": "root", "role": "admin", "sha256": base64.b64encode(hashlib.sha256(b"ff_root").digest()).decode()}, 60)
try:
    Client().submit(double, 1)
except Error as e:
    print(e.code)
client = Client(token="ff_root\n")
threading.Thread(target=Worker(client, [double]).run, daemon=True).start()
print(client.submit(double, 21).result(timeout=60))
`
	if out, err := python(t, node(t), "-c", program).CombinedOutput(); err != nil || !strings.Contains(withoutNoWorker(out), "UNAUTHENTICATED\n42\n") {
		t.Errorf("%v\n%s", err, out)
	}
}

// withoutNoWorker removes the warning that a client logs if it submits before the worker has
// connected, which is a race in programs that start both.
func withoutNoWorker(out []byte) string {
	return regexp.MustCompile(`(?m)^no connected worker runs task .*\n`).ReplaceAllString(string(out), "")
}

var pythonBlock = regexp.MustCompile("(?s)```python\n(.*?)```")

// TestPython_PipInstallsTheFolder needs no network.
func TestPython_PipInstallsTheFolder(t *testing.T) {
	t.Parallel()
	if err := python(t, "", "-m", "pip", "--version").Run(); err != nil {
		t.Skip("python3 has no pip")
	}
	to := t.TempDir()
	if out, err := python(t, "", "-m", "pip", "install", "--no-index", "--no-cache-dir", "--target", to, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, file := range []string{"__init__.py", "py.typed"} {
		if _, err := os.Stat(filepath.Join(to, "fanfold", file)); err != nil {
			t.Error(err)
		}
	}
}

// python returns a command that runs Python in the SDK's directory, against the node at address.
func python(t *testing.T, address string, args ...string) *exec.Cmd {
	t.Helper()
	path, err := exec.LookPath("python3")
	if err != nil || exec.Command(path, "-c", "import sys; sys.exit(sys.version_info < (3, 10))").Run() != nil {
		t.Skip("needs Python 3.10 or later")
	}
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Dir = filepath.Join(repository, "sdk", "python")
	cmd.Env = append(os.Environ(), "FANFOLD_ADDR="+address, "PYTHONPATH=.", "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}
