package determinism

import (
	"go/types"
	"path"
	"slices"
	"strings"
)

const (
	sdkPath     = "github.com/fanfold/fanfold/sdk"
	durablePath = sdkPath + "/durable"
	outboxPath  = sdkPath + "/outbox"
)

// entry gives some functions of a package a hazard.
type entry struct {
	hazard hazard
	names  string // patterns for path.Match, separated by spaces; a method is "Type.Name"
}

var (
	mathRand = []entry{{random, "ExpFloat64 Float* Int* N NormFloat64 Perm Read Shuffle Uint*"}}
	uuids    = []entry{{random, "New NewString NewRandom NewUUID NewV[1467]"}}
)

// catalog lists the known hazards by import path, without a major version. The first match counts.
var catalog = map[string][]entry{
	"time": {
		{clock, "Now"},
		{clockSince, "Since"},
		{clockUntil, "Until"},
		{timer, "Sleep After AfterFunc Tick NewTimer NewTicker"},
	},
	"google.golang.org/protobuf/types/known/timestamppb": {{clock, "Now"}},

	"math/rand":              mathRand,
	"crypto/rand":            {{random, "Int Prime Read Text"}},
	"hash/maphash":           {{random, "MakeSeed"}},
	"uuid":                   uuids,
	"github.com/google/uuid": uuids,
	"github.com/gofrs/uuid":  uuids,
	"github.com/oklog/ulid":  {{random, "Make DefaultEntropy"}, {clock, "Now"}},
	"github.com/rs/xid":      {{random, "New NewWithTime"}},

	"os": {
		{environment, "Getenv LookupEnv Environ ExpandEnv Hostname Getpid Getwd"},
		{inputOutput, "Chdir Chmod Chown Chtimes CopyFS Create CreateTemp Link Lstat Mkdir* Open* Read* " +
			"Remove* Rename StartProcess Stat Symlink Truncate WriteFile"},
		{inputOutput, "File.Read* Root.Ch* Root.Create Root.L* Root.Mkdir* Root.Open* Root.Re* Root.S* Root.WriteFile"},
	},
	"io/ioutil":     {{inputOutput, "ReadDir ReadFile TempDir TempFile WriteFile"}},
	"path/filepath": {{inputOutput, "Glob Walk WalkDir"}},
	"os/exec":       {{inputOutput, "Cmd.CombinedOutput Cmd.Output Cmd.Run Cmd.Start"}},
	"net":           {{inputOutput, "Dial Dial[A-Z]* Dialer.Dial* Lookup* Resolver.Lookup*"}},
	"net/smtp":      {{inputOutput, "Dial SendMail"}},
	"net/http":      {{inputOutput, "Get Head Post PostForm Client.Do Client.Get Client.Head Client.Post*"}},
	"database/sql": {
		{databaseWrite, "*.Begin* *.Exec* Tx.Commit"},
		{inputOutput, "*.Ping* *.Query*"},
	},
	"github.com/jackc/pgx": {
		{databaseWrite, "Begin*Func *.Begin* *.CopyFrom *.Exec *.SendBatch Tx.Commit"},
		{inputOutput, "Connect* *.Ping Conn.Query* Tx.Query*"},
	},
	"github.com/jackc/pgx/pgxpool": {
		{databaseWrite, "*.Begin* *.CopyFrom *.Exec *.SendBatch"},
		{inputOutput, "*.Ping *.Query*"},
	},

	sdkPath:    {{random, "NewJobID"}, {stepOnly, "Fence Key Once Save Saved"}},
	outboxPath: {{stepOnly, "Compensate* Transact TransactPgx"}},
}

// loggingPackages are the roots of the packages for logs, metrics and traces. A replay repeats
// their output, which changes nothing in the job.
var loggingPackages = []string{
	"expvar", "log", "testing",
	"github.com/prometheus", "github.com/rs/zerolog", "github.com/sirupsen/logrus",
	"go.opentelemetry.io", "go.uber.org/zap", "k8s.io/klog",
}

func isLoggingPackage(path string) bool {
	return slices.ContainsFunc(loggingPackages, func(root string) bool { return within(path, root) })
}

func isRandomReader(object types.Object) bool {
	v, ok := object.(*types.Var)
	return ok && v.Name() == "Reader" && v.Pkg() != nil && v.Pkg().Path() == "crypto/rand"
}

// describe returns the summary of a well-known function, or nil.
func describe(fn *types.Func) *summary {
	if fn.Pkg() == nil {
		return nil
	}
	pkg := withoutMajorVersion(fn.Pkg().Path())
	name := memberName(fn)
	if pkg == durablePath {
		return describeDurable(fn)
	}
	if hazard, ok := hazardOf(pkg, fn); ok {
		found := cause{Hazard: hazard, Name: fn.Pkg().Name() + "." + name, Fate: escapes}
		if hazard.isValue() && fn.Signature().Results().Len() > 0 {
			found.Fate = returned
		}
		s := new(summary)
		if hazard == stepOnly {
			s = withCallbacks(fn, called)
		}
		s.Causes = []cause{found}
		return s
	}
	switch pkg {
	case sdkPath:
		if name == "NewTask" {
			return withCallbacks(fn, handled)
		}
	case sdkPath + "/data":
		if !takesContext(fn.Signature()) { // it declares tasks, and runs nothing yet
			return withCallbacks(fn, handled)
		}
	case "iter", "slices", "sort", "maps", "strings", "golang.org/x/exp/slices":
		s := withCallbacks(fn, called)
		if sortsInPlace(pkg, name) || (pkg == "maps" && matches("Copy Insert DeleteFunc", name)) {
			s.Params[1].Writes = []string{""}
		}
		if matches("Builder.Write*", name) {
			s.Params[0].Writes = []string{""}
		}
		return s
	case "bytes":
		if matches("Buffer.Write*", name) {
			return &summary{Params: []parameter{{Writes: []string{""}}}}
		}
	case "sync", "golang.org/x/sync/errgroup":
		if matches("WaitGroup.Go Group.Go Group.TryGo", name) {
			return withCallbacks(fn, spawned)
		}
		if name == "Map.Range" {
			s := withCallbacks(fn, called)
			s.Params[1].Unordered = true
			return s
		}
	}
	return nil
}

func hazardOf(pkg string, fn *types.Func) (hazard, bool) {
	name := memberName(fn)
	for _, e := range catalog[pkg] {
		if matches(e.names, name) {
			return e.hazard, true
		}
	}
	signature := fn.Signature()
	if !within(pkg, sdkPath) || !takesContext(signature) {
		return 0, false
	}
	if takes(signature, outboxPath, "Outbox") {
		return inputOutput, true
	}
	isHandle := pkg == sdkPath && matches("Job.* Batch.*", name) // they hold a client
	return client, isHandle || takes(signature, sdkPath, "Client")
}

func describeDurable(fn *types.Func) *summary {
	name := memberName(fn)
	if name == "Define" {
		return withCallbacks(fn, defined)
	}
	if !takesContext(fn.Signature()) || matches("Check CheckJournal SaveJournal", name) {
		return nil
	}
	s := withCallbacks(fn, stepped)
	if name == "CompensateWithKey" {
		s = withCallbacks(fn, called) // it runs in each replay
	}
	s.Operation = &cause{Name: "durable." + name}
	s.Records = !matches("All Completed Future.Cancel Future.Get", name)
	if !matches("*.Cancel", name) {
		s.Work = s.Operation
	}
	if matches("All Call Completed First *.Get Receive Request Sleep Start", name) {
		s.Params[1].Wait = s.Operation
	}
	return s
}

// withCallbacks returns a summary in which each parameter of function type has the role r.
func withCallbacks(fn *types.Func, r role) *summary {
	s := &summary{Params: []parameter{{Fate: escapes}}}
	for param := range fn.Signature().Params().Variables() {
		p := parameter{Fate: escapes}
		if isFunc(param.Type()) {
			p.Role = r
		}
		s.Params = append(s.Params, p)
	}
	return s
}

func sortsInPlace(pkg, name string) bool {
	if pkg == "sort" {
		return matches("Float64s Ints Slice SliceStable Sort Stable Strings", name)
	}
	return matches("Sort SortFunc SortStableFunc", name)
}

// matches reports whether one of the patterns matches the name. A pattern for functions matches no
// method: "Read*" must not match "Reader.Len".
func matches(patterns, name string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		ok, _ := path.Match(pattern, name) // the patterns are constants, and well formed
		if ok && strings.Contains(pattern, ".") == strings.Contains(name, ".") {
			return true
		}
	}
	return false
}

func withoutMajorVersion(importPath string) string {
	elements := slices.DeleteFunc(strings.Split(importPath, "/"), func(element string) bool {
		number, ok := strings.CutPrefix(element, "v")
		return ok && number != "" && strings.Trim(number, "0123456789") == ""
	})
	return strings.Join(elements, "/")
}
