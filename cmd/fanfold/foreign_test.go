//go:build unix

package main

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/fanfold/fanfold/sdk/data"
)

// foreignRow is one use of a directory that also holds files of the user's. Its names are relative
// to the row's own directory, and may contain the variables of [plot].
type foreignRow struct {
	name   string
	covers []string // the flags and arguments under test, as pathInputs names them

	before  []plotStep // creates Fanfold's own files
	foreign []string   // the user's files, which are planted next
	// traps are symbolic links to the user's files, under names that Fanfold writes. It may replace
	// the link, but not write or delete through it. A name that ends in a slash links to a directory.
	traps  []string
	linked []string // directories that are symbolic links in the linked layout
	act    []plotStep

	// refusal permits act to fail with an error that contains this text. It is for rows that plant a
	// name which Fanfold needs.
	refusal string
	// A row that succeeds must show that it did its work. gone has patterns of Fanfold's own files
	// that act must delete or replace, and made has patterns of files that it must create.
	gone, made []string

	ownStore bool // the row sets FANFOLD_DATA in this process, so it cannot run in parallel
	costly   bool // the row's linked layout runs only in the full tier
	slow     bool // the row runs only in the full tier
}

// A file is deleted or replaced only if the user named it as the output, or if its whole name has a
// form that Fanfold writes and no other cluster holds it.
//
// Each row runs in two layouts. In the second, the user's files and the row's directories are
// symbolic links. The test uses only commands and the public SDK.
func TestForeignFiles_Survive(t *testing.T) { plantForeignFiles(t, false) }

// plantForeignFiles runs either the slow rows or the others.
func plantForeignFiles(t *testing.T, slow bool) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	home := t.TempDir()
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "XDG_") || strings.HasPrefix(name, "FANFOLD_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", home)
	production := startListeningNode(t)
	staging := startListeningNode(t)
	for _, row := range foreignRows() {
		for _, layout := range []string{"plain", "linked"} {
			if slow != (row.slow || (row.costly && layout == "linked")) {
				continue
			}
			t.Run(row.name+"/"+layout, func(t *testing.T) {
				if !row.ownStore {
					t.Parallel()
				}
				p := newPlot(t, production, staging)
				p.linked = layout == "linked"
				if row.ownStore {
					t.Setenv(data.AddressVariable, p.path("store"))
				}
				row.run(p)
			})
		}
	}
}

func (row foreignRow) run(p *plot) {
	t := p.t
	if len(row.gone)+len(row.made) == 0 && row.refusal == "" {
		t.Fatal("the row could pass without doing anything: set gone or made")
	}
	if p.linked {
		for _, dir := range row.linked {
			target := p.elsewhere()
			p.must(os.Mkdir(target, 0o755))
			p.link(target, p.path(dir))
			p.protect(p.path(dir))
		}
	}
	p.must(p.do(row.before))
	for _, name := range row.foreign {
		p.plant(p.path(name))
	}
	for _, name := range row.traps {
		p.trap(name)
	}
	for _, pattern := range row.gone {
		for _, path := range p.ownFiles(pattern) {
			p.doomed[path] = describeFile(path)
		}
	}

	err := p.do(row.act)

	for _, path := range p.harmed() {
		t.Errorf("%s was %.100q, and is now %.100q", p.relative(path), p.protected[path], describeFile(path))
	}
	if err != nil {
		if row.refusal == "" || !p.mentions(err.Error(), row.refusal) {
			t.Errorf("failed: %v", err)
		}
		return
	}
	if left := p.leftOver(); len(left) > 0 {
		t.Errorf("Fanfold's own files were neither deleted nor replaced: %q", left)
	}
	for _, pattern := range row.made {
		p.ownFiles(pattern)
	}
}

// plot is the directory and the state of one run of a row.
type plot struct {
	t   *testing.T
	ctx context.Context
	dir string
	// vars has DIR, the row's directory; NODE and STAGING, the addresses of two shared clusters;
	// SPACE, a namespace of the row's own; and what the steps add.
	vars   map[string]string
	linked bool

	protected map[string]string // the description of each of the user's files, by path
	doomed    map[string]string // the same for the files that Fanfold must delete or replace
	targets   int               // the number of paths that elsewhere has returned
	printed   *lockedBuffer     // the output of child processes
	finish    plotStep          // completes what an earlier step has left running
}

// elsewhere returns a new path outside the directories that Fanfold is given.
func (p *plot) elsewhere() string {
	p.targets++
	p.must(os.MkdirAll(p.path("elsewhere"), 0o755))
	return p.path(fmt.Sprint("elsewhere/", p.targets))
}

// plant creates a file of the user's, or in the linked layout a link to one.
func (p *plot) plant(path string) {
	if p.linked {
		target := p.elsewhere()
		p.write(target)
		p.protect(target)
		p.link(target, path)
	} else {
		p.write(path)
	}
	p.protect(path)
}

func (p *plot) trap(name string) {
	target := p.elsewhere()
	file := target
	if strings.HasSuffix(name, "/") {
		file = filepath.Join(target, "photo.jpg")
	}
	p.write(file)
	p.protect(file)
	p.link(target, p.path(name))
}

func (p *plot) write(path string) {
	p.must(os.MkdirAll(filepath.Dir(path), 0o755))
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	p.must(err)
	_, err = fmt.Fprintln(file, "the content of", p.relative(path))
	p.must(err)
	p.must(file.Close())
	p.age(path)
}

func (p *plot) link(target, path string) {
	p.must(os.MkdirAll(filepath.Dir(path), 0o755))
	p.must(os.Symlink(target, path))
	p.age(path)
}

// age makes a file and its directories older than every default retention period.
func (p *plot) age(path string) {
	then := unix.NsecToTimeval(time.Now().AddDate(0, 0, -60).UnixNano())
	for ; path != p.dir; path = filepath.Dir(path) {
		p.must(unix.Lutimes(path, []unix.Timeval{then, then}))
	}
}

func (p *plot) protect(path string) { p.protected[path] = describeFile(path) }

// ownFiles returns the files that match a pattern and are not the user's. There must be one.
func (p *plot) ownFiles(pattern string) []string {
	p.t.Helper()
	found := p.glob(pattern)
	if len(found) == 0 {
		p.t.Fatalf("no file of Fanfold's matches %s", p.expand(pattern))
	}
	return found
}

func (p *plot) glob(pattern string) (own []string) {
	names, err := fs.Glob(os.DirFS(p.dir), p.expand(pattern))
	p.must(err)
	for _, name := range names {
		if path := filepath.Join(p.dir, name); p.protected[path] == "" {
			own = append(own, path)
		}
	}
	return own
}

// harmed returns the user's files that have changed.
func (p *plot) harmed() []string {
	all := slices.Sorted(maps.Keys(p.protected))
	return slices.DeleteFunc(all, func(path string) bool { return describeFile(path) == p.protected[path] })
}

// leftOver returns the doomed files that are unchanged.
func (p *plot) leftOver() (left []string) {
	for path, before := range p.doomed {
		if describeFile(path) == before {
			left = append(left, p.relative(path))
		}
	}
	return left
}

// describeFile returns a text that changes if the file is deleted, replaced or modified.
func describeFile(path string) string {
	info, err := os.Lstat(path)
	if err != nil {
		return "missing"
	}
	if target, err := os.Readlink(path); err == nil {
		return "a link to " + filepath.Base(target)
	}
	const maxContent = 1 << 20 // a ballast is large
	if info.IsDir() {
		return "a directory"
	} else if info.Size() > maxContent {
		return fmt.Sprintf("%v, %d bytes", info.Mode(), info.Size())
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%v, %s", info.Mode(), content)
}

var (
	pathFlag     = regexp.MustCompile(`(?i)\b(dir|director(y|ies)|folders?|files?|paths?|prefix|bucket|data store)\b`)
	pathArgument = regexp.MustCompile(`\b(DIR|FILE|PATH|PATTERN|PREFIX|directory)\b`)
	// flagInUsage matches a flag and its value in a usage line.
	flagInUsage = regexp.MustCompile(`[ \[(]--?[a-z][a-z-]* [^ \]]+`)
)

// pathInputs returns the flags and arguments whose help mentions a path, as "backup --files" and
// "backup ARGUMENT". It leaves out hidden commands, which only Fanfold starts, in directories that
// it has created.
func pathInputs(cmd *cobra.Command) (inputs []string) {
	if cmd.Hidden {
		return nil
	}
	name := strings.TrimPrefix(cmd.CommandPath(), "fanfold ")
	if pathArgument.MatchString(flagInUsage.ReplaceAllString(cmd.Use, "")) {
		inputs = append(inputs, name+" ARGUMENT")
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		help := strings.ReplaceAll(f.Name+" "+f.Usage, "@FILE", "") // @FILE is always read
		if strings.HasPrefix(f.Value.Type(), "string") && pathFlag.MatchString(help) {
			inputs = append(inputs, name+" --"+f.Name)
		}
	})
	for _, sub := range cmd.Commands() {
		inputs = append(inputs, pathInputs(sub)...)
	}
	return inputs
}

// inputsWithoutRows has the flags and arguments that need no row, by reason.
var inputsWithoutRows = map[string][]string{
	"the path is only read": {
		"fanfold --tls", "backup verify --key-file", "bench data --text", "chaos digest ARGUMENT",
		"config print --config", "debug bundle --log", "map ARGUMENT", "map --arg-file", "map --lines",
		"mapreduce --file", "restore --key-file", "schedule set --files", "server --config",
		"server --oidc-secret-file", "server --tls", "submit --files", "tls list ARGUMENT", "worker watch ARGUMENT",
		"fanfold --secret-file", "secret ca ARGUMENT", "server --secret-file",
	},
	"the path is only printed": {
		"config print --data", "config print --oidc-secret-file", "config print --secret-file", "config print --tls",
	},
	"the path names a field of a JSON value": {
		"bulk cancel --where-input", "bulk delete --where-input", "bulk pause --where-input",
		"bulk resume --where-input", "bulk retry --where-input", "bulk retry-now --where-input",
		"bulk rewind --where-input", "bulk start --where-input", "job list --where-input",
	},
	"the value is not a path": {"backup verify --cluster", "map --ext", "mapreduce --compress", "restore --cluster"},
}

func TestForeignFiles_EveryPathHasARow(t *testing.T) {
	explained := slices.Concat(slices.Collect(maps.Values(inputsWithoutRows))...)
	for _, row := range foreignRows() {
		explained = append(explained, row.covers...)
	}
	inputs := pathInputs(newRoot(nil, nil, nil))
	for _, input := range inputs {
		if !slices.Contains(explained, input) {
			t.Errorf("%q may take a path: add a row to foreignRows, or a reason to inputsWithoutRows", input)
		}
	}
	for _, input := range explained {
		if !slices.Contains(inputs, input) {
			t.Errorf("%q has a row or a reason, but pathInputs does not find it", input)
		}
	}
}
