package main

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/sdk/data"
)

func TestMain(m *testing.M) {
	// A bucket of the scripts is a folder of theirs; sdk/data/s3 has the tests of real ones' ways.
	data.Register("bucket", func(address string) (data.Store, error) {
		return data.Open(filepath.Join(os.Getenv("HOME"), strings.TrimPrefix(address, "bucket://")))
	})
	testscript.Main(m, map[string]func(){"fanfold": main})
}

// TestScripts runs the scripts in testdata against the real command. Each script that needs a node
// starts one of its own.
func TestScripts(t *testing.T) {
	testscript.Run(t, scriptParams("testdata"))
}

// scriptParams are those of the scripts in a folder.
func scriptParams(dir string) testscript.Params {
	return testscript.Params{
		Dir: dir,
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("TMPDIR", env.WorkDir)
			env.Values["node"] = &scriptedNode{}
			env.Setenv("STEER", "red \x1b[31m")
			env.Setenv("LATIN1", "Z\xfcrich")
			env.Values["browser"] = new(browser)
			env.Values["servers"] = map[string]*os.Process{}
			env.Values["receiver"] = new(atomic.Int32)
			return nil
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"code":    scriptCode,
			"node":    scriptNode,
			"join":    scriptJoin,
			"stop":    scriptStop,
			"save":    scriptSave,
			"words":   scriptWords,
			"workers": scriptWorkers,

			"receiver":   scriptReceiver,
			"post":       scriptPost,
			"eventually": scriptEventually,

			"utf16":  scriptSaved(asUTF16),
			"crlf":   scriptSaved(asCRLF),
			"latin1": scriptSaved(asLatin1),

			"bigfile":    scriptBigFile,
			"counts":     scriptCounts,
			"samecounts": scriptSameCounts,
			"samehash":   scriptSameHash,

			"browser": scriptBrowser,
			"open":    scriptOpen,
			"sees":    scriptSees,
			"drawn":   scriptDrawn,
			"decoder": scriptDecoder,
			"press":   scriptPress,
			"types":   scriptTypes,

			"curl":    scriptCurl,
			"page":    scriptPage,
			"servers": scriptServers,
			"peers":   scriptPeers,
			"crash":   scriptCrash,
			"shows":   scriptShows,
		},
	}
}
