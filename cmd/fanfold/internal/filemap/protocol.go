package filemap

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
	"strings"
	"time"
)

// Remote commands get their files through the data store, and return their results the same way:
//
//	jobs/ID/map/in/HASH    an input file, named by a hash of its key
//	jobs/ID/map/out/FENCE  an attempt's report, as a line of JSON, followed by its output
//
// The command itself is in the job's headers, so setting it requires permission to submit jobs.

const (
	// CommandTask and CommandQueue are the task and queue that workers with --allow-commands serve.
	CommandTask  = "map/command"
	CommandQueue = "commands"

	commandHeader   = "map-command"
	storeHeader     = "map-store"
	maxCommandBytes = 6 << 10 // a job's headers are limited to 8 KiB in total
)

// commandSpec is the command as it is sent to workers. The arguments are in Args if a release 0.2
// worker can run them correctly. Otherwise they are in Command, so that such a worker rejects the
// job instead of ignoring features that it does not support.
type commandSpec struct {
	Args    []string      `json:"args"`
	Command []string      `json:"command,omitempty"`
	Shell   bool          `json:"shell,omitempty"`
	Lines   bool          `json:"lines,omitempty"` // the inputs are not files
	Columns int           `json:"columns,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"`
	// Variables are named by the command and set on the submitting machine.
	Variables []string `json:"variables,omitempty"`
	Env       []string `json:"env,omitempty"`
	// WithEnv has the arguments if Env is set, which a worker of release 0.3 would ignore.
	WithEnv []string `json:"with_env,omitempty"`
}

func (r *runner) commandSpec() commandSpec {
	o := commandSpec{Args: r.command.args, Shell: r.command.shell, Lines: !r.in.files, Columns: r.in.columns, Timeout: r.Timeout}
	newer := o.Columns > 0 || o.Timeout > 0 || r.command.has(func(p placeholder) bool {
		return p.name == "%" || (p.site != nil && p.name != "#" && (!o.Shell || p.site.quote != 0 || p.site.inner != nil || p.site.opaque))
	})
	for _, in := range r.in.list {
		newer = newer || in.key != encodeName(in.values[0])
	}
	o.Variables, o.Env = r.shared.Names.SetVariables(), r.Env
	if len(o.Env) > 0 {
		o.Args, o.WithEnv = nil, o.Args
	} else if newer {
		o.Args, o.Command = nil, o.Args
	}
	return o
}

// parcel is the task input of one remote command. Its strings are encoded with encodeName.
type parcel struct {
	N      int      `json:"n"`
	Name   string   `json:"name"`             // the input's key
	Values []string `json:"values,omitempty"` // if they differ from the key
	Stamp  string   `json:"stamp,omitempty"`  // the versions of what the command names
	Made   string   `json:"made,omitempty"`   // name of the output file; "" means standard output
}

// report describes a remote attempt. It is stored in front of the attempt's output.
type report struct {
	Name  string     `json:"name"`
	N     int        `json:"n"`
	Args  []string   `json:"args"`
	End   exitStatus `json:"end"`
	Error string     `json:"error,omitempty"`
	// Printed is an excerpt of the standard output of a command that failed or that wrote {out}.
	Printed string `json:"printed,omitempty"`
	Size    int64  `json:"size"`
	Sum     string `json:"sum"`
}

func jobPrefix(job string) string { return "jobs/" + job + "/map/" }

func inputFile(job, key string) string {
	sum := sha256.Sum256([]byte(key))
	return jobPrefix(job) + "in/" + hex.EncodeToString(sum[:16])
}

// packReport writes a report and the output. content may be nil.
func packReport(to io.Writer, r report, content *os.File) (err error) {
	var body io.ReadSeeker = strings.NewReader("")
	if content != nil {
		body = content
	}
	if _, err = body.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if r.Size, r.Sum, err = copySum(io.Discard, body); err != nil {
		return err
	}
	if _, err = body.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err = json.NewEncoder(to).Encode(r); err != nil { // one line
		return err
	}
	_, err = io.Copy(to, body)
	return err
}
