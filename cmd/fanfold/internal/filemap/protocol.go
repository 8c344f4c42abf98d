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
//	jobs/ID/map/in/HASH    an input, by a hash of its name
//	jobs/ID/map/out/FENCE  an attempt's report, as a line of JSON, followed by its output
//
// The command itself is in the job's headers, which only those who may submit jobs can set.

const (
	// CommandTask and CommandQueue are where workers that allow commands take them from.
	CommandTask  = "map/command"
	CommandQueue = "commands"

	orderHeader = "map-command"
	storeHeader = "map-store"
	orderMax    = 6 << 10 // all headers of a job have 8 KiB
)

// order is the command. It is in Args if a worker of release 0.2 runs it correctly. Otherwise it is
// in Command, and such a worker rejects it instead of ignoring what it does not know.
type order struct {
	Args    []string      `json:"args"`
	Command []string      `json:"command,omitempty"`
	Shell   bool          `json:"shell,omitempty"`
	Lines   bool          `json:"lines,omitempty"` // the inputs are not files
	Columns int           `json:"columns,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"`
}

func (r *runner) order() order {
	o := order{Args: r.command.args, Shell: r.command.shell, Lines: !r.in.files, Columns: r.in.columns, Timeout: r.Timeout}
	newer := o.Columns > 0 || o.Timeout > 0 || r.command.has(func(p placeholder) bool {
		return p.name == "%" || p.site != nil && p.name != "#" && (!o.Shell || p.site.quote != 0 || p.site.inner != nil || p.site.opaque)
	})
	for _, in := range r.in.list {
		newer = newer || in.key != wired(in.values[0])
	}
	if newer {
		o.Args, o.Command = nil, o.Args
	}
	return o
}

// parcel is the input of an item. Its texts are encoded by wired.
type parcel struct {
	N      int      `json:"n"`
	Name   string   `json:"name"`             // the input's key
	Values []string `json:"values,omitempty"` // if they differ from the key
	Stamp  string   `json:"stamp,omitempty"`  // of the file that was uploaded
	Made   string   `json:"made,omitempty"`   // name of the file to return; "" is standard output
}

// report precedes an attempt's output.
type report struct {
	Name  string   `json:"name"`
	N     int      `json:"n"`
	Args  []string `json:"args"`
	End   ending   `json:"end"`
	Error string   `json:"error,omitempty"`
	// Printed is an excerpt of the standard output of a command that failed or that wrote {out}.
	Printed string `json:"printed,omitempty"`
	Size    int64  `json:"size"`
	Sum     string `json:"sum"`
}

func folderOf(job string) string { return "jobs/" + job + "/map/" }

func inputFile(job, key string) string {
	sum := sha256.Sum256([]byte(key))
	return folderOf(job) + "in/" + hex.EncodeToString(sum[:16])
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
