package faultclient

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

const module = "github.com/fanfold/fanfold"

// Built reports whether the running binary includes fault injection. Package inject sets it.
var Built bool

// ProbeCommand is a hidden command that exists only in binaries with fault injection.
const ProbeCommand = "faults"

// buildCache holds the binaries that this process has built, so that runs can share them.
var buildCache = struct {
	sync.Mutex
	paths map[Kind]string
}{paths: map[Kind]string{}}

// Kind selects the build options of a binary.
type Kind struct {
	Faults bool // build with the chaos tag
	Race   bool // build with the race detector
}

// Build builds jepsen-lite into dir and returns its path. It keeps the running binary's build tags,
// and builds each kind only once. It needs the go command, and the working directory must be inside
// the module.
func Build(ctx context.Context, dir string, k Kind) (string, error) {
	buildCache.Lock()
	defer buildCache.Unlock()
	if was := buildCache.paths[k]; was != "" {
		if _, err := os.Stat(was); err == nil {
			return was, nil
		}
	}
	path := filepath.Join(dir, "node"+map[Kind]string{{Race: true}: "-race", {Faults: true, Race: true}: "-faults-race"}[k])
	var more []string
	if k.Race {
		more = []string{"-race"}
	}
	if err := BuildWith(ctx, path, child.BuildTags(k.Faults || Built), more...); err != nil {
		return "", fmt.Errorf("%w (or build it in a checkout with `go build -tags chaos -o node ./jepsen-lite`, and pass --node-binary node)", err)
	}
	buildCache.paths[k] = path
	return path, nil
}

// Source returns the root of the module that contains the working directory.
func Source(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	dir := strings.TrimSpace(string(out))
	if err != nil || dir == "" {
		return "", fmt.Errorf("the source of %s was not found: run this command in a checkout of it", module)
	}
	return dir, nil
}

// BuildWith builds jepsen-lite at path, with comma-separated build tags and further `go build`
// flags. It needs the go command, and the working directory must be inside the module.
func BuildWith(ctx context.Context, path, tags string, flags ...string) error {
	source, err := Source(ctx)
	if err != nil {
		return err
	}
	args := slices.Concat([]string{"build", "-o", path}, child.BuildFlags(tags), flags)
	build := exec.CommandContext(ctx, "go", append(args, "./jepsen-lite")...)
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

// Probe returns an error if binary lacks fault injection.
func Probe(ctx context.Context, binary string) error {
	err := exec.CommandContext(ctx, binary, ProbeCommand).Run()
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		return fmt.Errorf("%s was built without fault injection: build it with go build -tags chaos -o %s ./jepsen-lite", binary, binary)
	}
	return err
}
