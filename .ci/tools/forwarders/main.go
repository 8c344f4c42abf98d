// Command forwarders fails if the packages or their tests use a name that a file declares. Such a
// file keeps released names compiling, and using them would give one thing two names.
//
//	forwarders fsm/kernel/compat.go ./...
package main

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: forwarders FILE PACKAGE...")
	}
	inFile := func(name string) bool { return strings.HasSuffix(filepath.ToSlash(name), "/"+os.Args[1]) }
	all, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax, Tests: true}, os.Args[2:]...)
	if err != nil {
		log.Fatal(err)
	}
	if packages.PrintErrors(all) > 0 {
		os.Exit(1)
	}
	var uses []string
	loaded := false
	for _, p := range all {
		loaded = loaded || slices.ContainsFunc(p.GoFiles, inFile)
		for name, object := range p.TypesInfo.Uses {
			declared, used := p.Fset.Position(object.Pos()), p.Fset.Position(name.Pos())
			if inFile(declared.Filename) && !inFile(used.Filename) {
				uses = append(uses, fmt.Sprintf("%s: replace %s by what it forwards to at %s:%d", used, name, os.Args[1], declared.Line))
			}
		}
	}
	if !loaded {
		log.Fatalf("none of the packages has the file %s", os.Args[1])
	}
	if slices.Sort(uses); len(uses) > 0 {
		log.Fatal(strings.Join(slices.Compact(uses), "\n"))
	}
}
