package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/sdk/api/newer"
	"github.com/fanfold/fanfold/sdk/api/newer/newertest"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// standIn is a leader that reports a cluster version, and notes whether any other call reaches it.
type standIn struct {
	version atomic.Uint32 // 0: the connection breaks
	reached atomic.Bool
}

func (l *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/proto")
	if r.URL.Path != apiv1connect.FanfoldClusterStatusProcedure {
		l.reached.Store(true)
		return
	}
	if l.version.Load() == 0 {
		panic(http.ErrAbortHandler)
	}
	status, _ := proto.Marshal(&apiv1.ClusterStatusResponse{ClusterVersion: l.version.Load()})
	_, _ = w.Write(status)
}

func (w *serverWorld) followStandIn() *standIn {
	leader := new(standIn)
	server := httptest.NewUnstartedServer(leader)
	server.Config.Protocols = unencryptedHTTP2()
	server.Start()
	w.t.Cleanup(server.Close)
	address := server.Listener.Addr().String()
	w.follower.leader.Store(&address)
	return leader
}

func TestFields_NodesApplyEveryRowAtEveryVersion(t *testing.T) {
	w := newServerWorld(t)
	leader := w.followStandIn()
	for version := uint32(1); version <= fsm.Version; version++ {
		if _, _, err := w.leader.eng.Load().JobCommand(t.Context(), fsm.FinishUpgrade(version)); err != nil {
			t.Fatal(err)
		}
		leader.version.Store(version)
		for _, method := range newertest.Methods() {
			for _, use := range newer.Uses(method.Input()) {
				local := use.Before == newer.ServeLocally && len(use.Path) == 1
				if use.Before != newer.Reject && !local {
					continue
				}
				if method.IsStreamingClient() || method.IsStreamingServer() {
					t.Fatalf("%s occurs in the stream %s, so it needs another policy", use.Name, method.Name())
				}
				early := version < use.Since
				for node, client := range map[string]any{"leader": w.client, "follower": w.other} {
					err := newertest.Call(t.Context(), client, method, use.Path, use.Value)
					rejected := infoOf(err).GetCode() == "CONFLICT" && strings.Contains(err.Error(), "upgrade")
					if rejected != (early && !local) {
						t.Errorf("%s on the %s at version %d: %v", use.Name, node, version, err)
					}
				}
				if forwarded := leader.reached.Swap(false); forwarded == early {
					t.Errorf("%s at version %d: forwarded is %t", use.Name, version, forwarded)
				}
			}
		}
	}
}

// An older leader that took over the operation would ignore the filter, and change every job.
func TestFields_ABulkOperationByInputWaitsForItsVersion(t *testing.T) {
	w := newServerWorld(t)
	filter := &apiv1.ListJobsRequest{WhereInput: map[string]string{"order": "1"}}
	request := &apiv1.StartBulkRequest{Operation: &apiv1.BulkOperation{Action: "CANCEL", Filter: filter}}
	for _, version := range []uint32{fsm.VersionInputFilter - 1, fsm.VersionInputFilter} {
		if _, _, err := w.leader.eng.Load().JobCommand(t.Context(), fsm.FinishUpgrade(version)); err != nil {
			t.Fatal(err)
		}
		_, err := w.client.StartBulk(t.Context(), request)
		if version < fsm.VersionInputFilter {
			wantCode(t, err, "CONFLICT")
		} else if err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	}
}

func TestFields_AFollowerThatIsBehindAsksTheLeader(t *testing.T) {
	w := newServerWorld(t)
	leader := w.followStandIn()
	link := &apiv1.CreateLinkRequest{Question: &apiv1.QuestionRef{}}
	_, err := w.other.CreateLink(t.Context(), link)
	wantCode(t, err, "NO_LEADER")
	if leader.reached.Load() {
		t.Error("the call was forwarded to a leader of unknown version")
	}
	leader.version.Store(fsm.VersionQuestions)
	if _, err := w.other.CreateLink(t.Context(), link); err != nil || !leader.reached.Load() {
		t.Errorf("the call was not forwarded after the upgrade: %v", err)
	}
}

// fieldGates has the gates of the fields that convertAt does not reach.
var fieldGates = map[string]uint32{
	"Job.signal":                          fsm.VersionSignals,
	"WebhookSource.signal":                fsm.VersionSignals,
	"WebhookSource.about":                 fsm.VersionSignals,
	"CreateTokenRequest.namespaces":       fsm.VersionBounds,
	"CreateTokenRequest.queues":           fsm.VersionBounds,
	"Hello.version":                       fsm.VersionManageJobs,
	"Hello.isolate":                       fsm.VersionAnnounce,
	"TaskKind.defaults":                   fsm.VersionAnnounce,
	"SendSignalRequest.request":           fsm.VersionRequests,
	"JobSignal.request":                   fsm.VersionRequests,
	"StartRedriveRequest.top_level":       fsm.VersionFamilyRetry,
	"WorkRequest.journal_writes":          fsm.VersionFunctions,
	"Job.typed_graph":                     fsm.VersionTypedValues,
	"Schedule.typed_graph":                fsm.VersionTypedValues,
	"BatchCallback.typed_graph":           fsm.VersionTypedValues,
	"WebhookSource.typed_graph":           fsm.VersionTypedValues,
	"PreviewRerunRequest.retry_input":     fsm.VersionRetryInput,
	"CancelJobRequest.no_compensation":    fsm.VersionRepair,
	"RetryJobWithInputRequest.step":       fsm.VersionRepair,
	"RetryJobWithInputRequest.no_effect":  fsm.VersionRepair,
	"PreviewRerunRequest.retry_step":      fsm.VersionRepair,
	"PreviewRerunRequest.retry_no_effect": fsm.VersionRepair,
	"ForkJobRequest.replace":              fsm.VersionForks,
	"RetryJobRequest.from":                fsm.VersionHolds,
	"PreviewRerunRequest.retry_from":      fsm.VersionHolds,
	"SaveTaskRequest.owner":               fsm.VersionHolds,
	"Job.workflow":                        fsm.VersionCatalog,
	"Schedule.workflow":                   fsm.VersionCatalog,
	"WorkRequest.unstarted":               fsm.VersionAtMostOnce,
	"RetryJobRequest.resend":              fsm.VersionMessages,
	"JobSignal.sum":                       fsm.VersionMessages,
	"SendSignalRequest.sum":               fsm.VersionMessages,
	"Limit.kind=PAUSE":                    fsm.VersionPauses,
	"WorkRequest.slots":                   fsm.VersionExtraSlots,
	"CreateLinkRequest.question":          fsm.VersionQuestions,

	"Limit.partition":                 fsm.VersionOperations,
	"QueueSettings.latency_target_ms": fsm.VersionOperations,
	"QueueSettings.started_first":     fsm.VersionStartedFirst,
	"BulkOperation.descendants":       fsm.VersionOperations,
	"BulkOperation.action=START":      fsm.VersionOperations,
}

// convertAt returns what the leader would propose for a part of a request, or nil if it rejects it.
func convertAt(msg proto.Message, version uint32) proto.Message {
	switch m := proto.Clone(msg).(type) {
	case *apiv1.JobOptions:
		if options, err := convert.ParseJobOptions(m, &fsmpb.Value{Inline: []byte("1")}, version); err == nil {
			return &fsmpb.SubmitJob{Options: options}
		}
	case *apiv1.JournalWrite:
		if c, refusal := convert.ParseJournalWrite(1, m, nil, version); refusal == nil {
			return c
		}
	case *apiv1.Report:
		if cmds, _, _ := parseReports(1, []*apiv1.Report{m}, version); len(cmds) > 0 {
			return cmds[0]
		}
	}
	return nil
}

// observedPolicy returns what the conversion does with a field that is added to base, or 0 if base
// itself is rejected.
func observedPolicy(base proto.Message, use newer.Use, version uint32) newer.Policy {
	msg := proto.Clone(base)
	newertest.Parent(msg, use.Path)
	without := convertAt(msg, version)
	if use.Name == "JobOptions.no_defaults" {
		use.Value = dag.OptionalDefaults[0] // unknown names have no effect
	}
	newertest.Set(msg, use.Path, use.Value)
	if report, ok := msg.(*apiv1.Report); ok && len(report.Replies) > 0 {
		report.Replies[0].Request = convert.FormatRequestID([16]byte{1})
	}
	switch with := convertAt(msg, version); {
	case without == nil:
		return 0
	case with == nil:
		return newer.RejectInHandler
	case proto.Equal(with, without):
		return newer.Drop
	}
	return newer.Pass
}

func TestFields_HandwrittenCodeAgreesWithTheRows(t *testing.T) {
	task := &apiv1.Task{Job: make([]byte, 16)}
	observed := map[string]bool{}
	for _, base := range []proto.Message{
		&apiv1.JobOptions{Unique: &apiv1.Unique{Key: "k", Derived: true}},
		&apiv1.JournalWrite{Task: task, Sequence: 1},
		&apiv1.Report{Task: task, Outcome: &apiv1.Report_Result{Result: &apiv1.Value{Inline: []byte("1")}}},
		&apiv1.Report{Task: task, Outcome: &apiv1.Report_Release{Release: true}},
	} {
		for _, use := range newer.Uses(base.ProtoReflect().Descriptor()) {
			before := observedPolicy(base, use, use.Since-1)
			if before == 0 || observedPolicy(base, use, use.Since) != newer.Pass {
				continue // the field has no effect in this message
			}
			observed[use.Name] = true
			if before != use.Before {
				t.Errorf("%s in %T: policy %d, but its row says %d", use.Name, base, before, use.Before)
			}
		}
	}
	for _, method := range newertest.Methods() {
		for _, use := range newer.Uses(method.Input()) {
			gated := use.Before != newer.Pass && use.Before != newer.ServeLocally
			switch gate := fieldGates[use.Name]; {
			case use.Since > fsm.Version:
				t.Errorf("%s: there is no version %d", use.Name, use.Since)
			case gated && !observed[use.Name] && gate != use.Since:
				t.Errorf("%s: its row says version %d, and fieldGates %d", use.Name, use.Since, gate)
			}
		}
	}
}
