package newer

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/sdk/api/newer/newertest"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// undeclared returns the request fields and enum values that are neither in testdata nor in a row,
// and the names in rows that no request has.
func undeclared(t *testing.T, table []Row) (missing, unused []string) {
	known := map[string]bool{}
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(content)) {
			message, fields, _ := strings.Cut(line, " ")
			for field := range strings.FieldsSeq(fields) {
				known[message+"."+field] = true
			}
		}
	}
	fields := map[string]protoreflect.FieldDescriptor{}
	for _, method := range newertest.Methods() {
		collectFields(method.Input(), fields)
	}
	for _, row := range table {
		for _, name := range row.Fields {
			known[name] = true
			if field, _, _ := strings.Cut(name, "="); fields[field] == nil {
				unused = append(unused, name)
			}
		}
	}
	for name, field := range fields {
		if !known[name] {
			missing = append(missing, name)
		}
		enum := elementOf(field).Enum()
		for i := 0; enum != nil && i < enum.Values().Len(); i++ {
			value := string(enum.Values().Get(i).Name())
			if !known[string(enum.Name())+"."+value] && !known[name+"="+value] {
				missing = append(missing, name+"="+value)
			}
		}
	}
	slices.Sort(missing)
	return missing, unused
}

func collectFields(message protoreflect.MessageDescriptor, all map[string]protoreflect.FieldDescriptor) {
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		if all[nameOf(field)] != nil {
			continue
		}
		all[nameOf(field)] = field
		if inner := elementOf(field).Message(); inner != nil {
			collectFields(inner, all)
		}
	}
}

func TestRows_EveryNewRequestFieldHasOne(t *testing.T) {
	missing, unused := undeclared(t, rows)
	for _, name := range missing {
		t.Errorf("an older node would ignore %s: add a row to fields.go, or a new message to testdata/later.txt", name)
	}
	for _, name := range unused {
		t.Errorf("no request has the field %s", name)
	}
	if missing, _ := undeclared(t, nil); !slices.Contains(missing, "JournalRecord.question") {
		t.Errorf("without rows, a field deep in a stream is not missed: %v", missing)
	}
}

func TestRows_AreComplete(t *testing.T) {
	const release06 = 8
	seen := map[string]bool{}
	for _, row := range rows {
		inErrors := row.Before == Reject || row.client != 0
		needsReason := row.Before == Pass && row.Since > release06
		switch {
		case row.Since == 0 || row.Before == 0:
			t.Errorf("%v: no version or no policy", row.Fields)
		case row.Feature == "" && (inErrors || needsReason):
			t.Errorf("%v: Feature is empty", row.Fields)
		}
		for _, name := range row.Fields {
			if seen[name] {
				t.Errorf("%s has two rows", name)
			}
			seen[name] = true
		}
	}
}

var errSent = errors.New("the request was sent")

type noNetwork struct{}

func (noNetwork) Do(*http.Request) (*http.Response, error) { return nil, errSent }

// versionedNode reports its versions, or statusErr. Other calls fail with errSent.
type versionedNode struct {
	apiv1connect.FanfoldClient
	binary, cluster uint32
	statusErr       error
	asked           int
}

var unreachable = apiv1connect.NewFanfoldClient(noNetwork{}, "http://node.invalid")

func (n *versionedNode) ClusterStatus(
	context.Context, *apiv1.ClusterStatusRequest,
) (*apiv1.ClusterStatusResponse, error) {
	n.asked++
	status := &apiv1.ClusterStatusResponse{NewestVersion: n.binary, ClusterVersion: n.cluster}
	return status, n.statusErr
}

// uncheckedUpTo lists the calls that need no check for rows up to a version.
var uncheckedUpTo = map[protoreflect.Name]uint32{
	"Work":              6, // job options occur only in journal writes, which came with that version
	"SendWork":          6, // likewise
	"PreviewSchedule":   6, // those options do not affect the times of runs
	"AnnounceWorkflows": 7, // the call came with that version
}

func TestThan_AppliesEveryRowToEveryCall(t *testing.T) {
	for _, method := range newertest.Methods() {
		for _, use := range Uses(method.Input()) {
			exempt := use.Since <= uncheckedUpTo[method.Name()] || method.Name() == "SubmitStream" // uses CheckJob
			if use.client == 0 || exempt {
				continue
			}
			if method.IsStreamingClient() {
				t.Errorf("the client cannot check %s in the stream %s", use.Name, method.Name())
				continue
			}
			for _, c := range []struct {
				binary, cluster uint32
				rejected        bool
			}{
				{binary: use.Since - 1, cluster: use.Since - 1, rejected: true},
				{binary: use.Since, cluster: use.Since - 1, rejected: use.client == askCluster},
				{binary: use.Since, cluster: use.Since},
			} {
				client := Than(&versionedNode{FanfoldClient: unreachable, binary: c.binary, cluster: c.cluster})
				err := newertest.Call(t.Context(), client, method, use.Path, use.Value)
				if rejected := connect.CodeOf(err) == connect.CodeFailedPrecondition; rejected != c.rejected {
					t.Errorf("%s with %s, %+v: %v", method.Name(), use.Name, c, err)
				}
			}
		}
	}
}

func TestJobVersion_AgreesWithTheRows(t *testing.T) {
	uses := Uses(new(apiv1.Job).ProtoReflect().Descriptor())
	for _, set := range uses {
		job := new(apiv1.Job)
		newertest.Set(job, set.Path, set.Value)
		var want uint32
		for _, use := range uses {
			if use.client != 0 && use.In(job.ProtoReflect()) {
				want = max(want, use.Since)
			}
		}
		if got := jobVersion(job); got != want {
			t.Errorf("%s: version %d, want %d", set.Name, got, want)
		}
	}
}

func TestThan_AsksOnlyWhenItMust(t *testing.T) {
	n := &versionedNode{FanfoldClient: unreachable, binary: 8, cluster: 7}
	client := Than(n).(*node)
	oldPolicy := &apiv1.Job{Options: &apiv1.JobOptions{Unique: &apiv1.Unique{OnConflict: "replace"}}}
	for _, c := range []struct {
		request  proto.Message
		denied   bool // the token may not read the status
		asks     int
		rejected bool
	}{
		{request: &apiv1.ListJobsRequest{WithInput: true}},
		{request: oldPolicy},
		{request: &apiv1.ListJobsRequest{Error: "x"}, denied: true, asks: 1},
		{request: &apiv1.ListJobsRequest{Error: "x"}},
		{request: &apiv1.RetryJobRequest{Resend: true}, denied: true, asks: 1},
		{request: &apiv1.RetryJobRequest{Resend: true}, asks: 1, rejected: true},
	} {
		n.asked = 0
		n.statusErr = nil
		if c.denied {
			n.statusErr = connect.NewError(connect.CodePermissionDenied, nil)
		}
		if err := client.check(t.Context(), c.request); (err != nil) != c.rejected || n.asked != c.asks {
			t.Errorf("%+v: %v after %d status calls", c, err, n.asked)
		}
	}
}

// olderLister is a load balancer that sends lists to a node which ignores the fields it does not know.
type olderLister struct{ versionedNode }

func (*olderLister) ListJobs(context.Context, *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	return &apiv1.ListJobsResponse{Jobs: []*apiv1.JobStatus{{}}}, nil
}

func TestThan_RejectsAListThatIgnoredTheInputFilter(t *testing.T) {
	client := Than(&olderLister{versionedNode{binary: 10, cluster: 9}})
	for _, q := range []*apiv1.ListJobsRequest{{WhereInput: map[string]string{"a": "1"}}, {Words: []string{"a"}}} {
		_, err := client.ListJobs(t.Context(), q)
		if connect.CodeOf(err) != connect.CodeFailedPrecondition {
			t.Errorf("%v: %v", q, err)
		}
	}
}
