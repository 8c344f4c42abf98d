package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/sdk/data"
)

// withoutAWS keeps tests away from the machine's AWS configuration, its metadata service and AWS.
var withoutAWS = map[string]string{
	"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": "disabled",
	"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
}

func TestMain(m *testing.M) {
	// A bucket of the scripts is a folder of theirs; sdk/data/s3 has the tests of real ones' ways.
	data.Register("bucket", func(address string) (data.Store, error) {
		return data.Open(filepath.Join(os.Getenv("HOME"), strings.TrimPrefix(address, "bucket://")))
	})
	if name := strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"); name != "fanfold" { // else a script set them
		for _, variable := range os.Environ() {
			if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
				os.Unsetenv(name)
			}
		}
		for name, value := range withoutAWS {
			os.Setenv(name, value)
		}
	}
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
		Dir:             dir,
		ContinueOnError: os.Getenv("FANFOLD_SCREENSHOTS") != "", // take them all
		Condition: func(name string) (bool, error) {
			if name != "axe" {
				return false, fmt.Errorf("unknown condition %q", name)
			}
			return os.Getenv("FANFOLD_AXE") != "", nil
		},
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("TMPDIR", env.WorkDir)
			for name, value := range withoutAWS {
				env.Setenv(name, value)
			}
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
			"checks":  scriptChecks,
			"follow":  scriptFollow,
			"spike":   scriptSpike,
			"audit":   scriptAudit,
			"address": scriptAddress,

			"curl":    scriptCurl,
			"page":    scriptPage,
			"servers": scriptServers,
			"peers":   scriptPeers,
			"crash":   scriptCrash,
			"shows":   scriptShows,
		},
	}
}
