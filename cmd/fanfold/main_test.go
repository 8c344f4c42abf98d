package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk/data"
)

// withoutAWS keeps tests away from the machine's AWS configuration, its metadata service and AWS.
var withoutAWS = map[string]string{
	"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": "disabled",
	"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
}

// minParallel is the least default of -parallel. The scripts mostly wait for elections and timers,
// so one script per CPU would leave a small machine idle.
const minParallel = 6

// raiseParallel applies minParallel, unless -parallel is given or counts the workers of -fuzz.
func raiseParallel() {
	flag.Parse()
	keep := runtime.GOMAXPROCS(0) >= minParallel
	flag.Visit(func(f *flag.Flag) { keep = keep || f.Name == "test.parallel" || f.Name == "test.fuzz" })
	if keep {
		return
	}
	if err := flag.Set("test.parallel", strconv.Itoa(minParallel)); err != nil {
		panic(err)
	}
}

func TestMain(m *testing.M) {
	// In scripts, bucket:// is a directory. Real buckets are tested in sdk/data/s3.
	data.Register("bucket", func(address string) (data.Store, error) {
		return data.Open(filepath.Join(os.Getenv("HOME"), strings.TrimPrefix(address, "bucket://")))
	})
	// a child process keeps the environment that its script set
	if name := strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"); name != "fanfold" {
		for _, variable := range os.Environ() {
			if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
				os.Unsetenv(name)
			}
		}
		for name, value := range withoutAWS {
			os.Setenv(name, value)
		}
		raiseParallel()
	}
	testscript.Main(m, map[string]func(){"fanfold": main})
}

// TestScripts runs the scripts in testdata against the real command. Each script that needs a node
// starts one of its own. They cover the main uses; new ones belong in testdata/full.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, scriptParams("testdata"))
}

// scriptTimeout is how long after its start a script stops waiting.
const scriptTimeout = 3 * time.Minute

// installPause gives a script's shell commands the program pause. It sleeps briefly, and fails after
// scriptTimeout, so that `until CONDITION; do pause || exit; done` cannot wait forever.
func installPause(env *testscript.Env) error {
	bin := env.T().(testing.TB).TempDir() // not in the work directory, whose files the scripts list
	program := fmt.Sprintf(`#!/bin/sh
[ "$(date +%%s)" -lt %d ] || { echo "the script has waited too long" >&2; exit 1; }
sleep 0.03
`, time.Now().Add(scriptTimeout).Unix())
	env.Setenv("PATH", env.Getenv("PATH")+string(os.PathListSeparator)+bin)
	// A process that is forked while the file is open for writing would make it fail as busy.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(filepath.Join(bin, "pause"), []byte(program), 0o755)
}

// scriptParams returns the parameters for the scripts in dir.
func scriptParams(dir string) testscript.Params {
	return testscript.Params{
		Dir:             dir,
		ContinueOnError: os.Getenv("FANFOLD_SCREENSHOTS") != "", // take all screenshots, even after a failure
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
			if !testrun.Nightly() {
				// The scripts start a thousand short processes. These settings halve the CPU time of each start.
				// They do not apply to the nodes that the commands node, join and servers start.
				env.Setenv("GOGC", "400")
				env.Setenv("GOMAXPROCS", "1")
			}
			if err := installPause(env); err != nil {
				return err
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
			"save":    scriptSave,
			"words":   scriptWords,
			"edits":   scriptEdits,
			"workers": scriptWorkers,
			"catalog": scriptCatalog,
			"payouts": scriptPayouts,
			"tally":   scriptTally,

			"receiver":   scriptReceiver,
			"post":       scriptPost,
			"eventually": scriptEventually,
			"shutdown":   scriptShutdown,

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
			"twice":   scriptTwice,
			"filled":  scriptFilled,
			"bearer":  scriptBearer,
			"checks":  scriptChecks,
			"follow":  scriptFollow,
			"spike":   scriptSpike,
			"audit":   scriptAudit,
			"address": scriptAddress,

			"provider": scriptProvider,
			"nginx":    scriptNginx,
			"alerted":  scriptAlerted,
			"asserts":  scriptAsserts,
			"window":   scriptWindow,

			"curl":    scriptCurl,
			"page":    scriptPage,
			"servers": scriptServers,
			"peers":   scriptPeers,
			"crash":   scriptCrash,
			"shows":   scriptShows,
		},
	}
}
