package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/demo"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
)

// devDemo validates the demo's flags and runs it.
func (a *app) devDemo(ctx context.Context, f devFlags, dir string, args []string) error {
	victim := demo.Victim(f.kill)
	if err := victim.Check(); err != nil {
		return exit.With(exit.Usage, "", err)
	}
	if f.rounds < 1 || f.workers < 1 {
		return exit.Usagef("--rounds and --workers must be at least 1")
	}
	if victim == demo.Follower && f.nodes == 1 {
		return exit.Usagef("--kill follower requires --nodes 3")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return exit.With(exit.Conflict, "choose another --data directory", fmt.Errorf("the demo needs an empty directory, but %s is not empty", dir))
	}
	path, err := demoPath(ctx, args)
	if err != nil {
		return err
	}
	var open func(string)
	if f.open {
		open = func(url string) { a.openBrowser(url) }
	}
	return demo.Run(ctx, progress.New(a.out), demo.Config{
		Path: path, Dir: dir, Nodes: f.nodes, Workers: f.workers, Kill: victim, Rounds: f.rounds, Seed: f.seed,
		LeaseTTL: f.ttl, Replay: replay, Open: open,
	})
}

// DemoPath returns the directory in args or, if there is none, the Go source tree.
func demoPath(ctx context.Context, args []string) (string, error) {
	if len(args) == 1 {
		return args[0], nil
	}
	//lint:ignore SA1019 the go command is asked first
	root := runtime.GOROOT() // known to a binary that was not built with -trimpath
	if out, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output(); err == nil {
		root = strings.TrimSpace(string(out))
	}
	path := filepath.Join(root, "src")
	if _, err := os.Stat(path); root == "" || err != nil {
		return "", exit.With(exit.Usage, "give a directory of text files: fanfold dev --nodes 3 --demo PATH",
			fmt.Errorf("the Go source tree, the demo's default input, was not found on this machine"))
	}
	return path, nil
}
