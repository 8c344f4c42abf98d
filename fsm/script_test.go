package fsm_test

import (
	"os"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// TestScripts runs testdata/scripts, one file per command: each directive applies one log entry or
// prints a part of the state, and is followed by its expected output. Regenerate the output with
// `go test ./fsm -run Scripts -rewrite`, and review the diff.
//
//	graph NAME            the JSON of a graph, or its two-line text form
//	submit JOB graph= input= [key=] [delay=]     open NAME slots= tasks=a,b     close SESSION [lost]
//	complete JOB/STEP/SHARD [late] | fail ... [permanent] [after=] [snooze] | release ...
//	submit ... [partition= priority=] [unique= mode= scope= conflict= period= max=] [batch=] [within=] [timeout=]
//	open ... shared=N [strict] queues=NAME/WEIGHT,... | fail ... [limited=MS] [discard] [timeout] | silent JOB/STEP/SHARD
//	do KIND               a command of any kind, in protobuf's text form: @NAME is an id, $NAME a graph
//	limits | batch NAME | dead | redrives
//	cancel JOB | retry JOB | start JOB [at=] [in=] | purge JOB | drain SESSION | chunk BLOB index= size= | advance MS
//	save JOB/STEP/SHARD [slot= name=] [seq=] [size=] [late] | log JOB/STEP/SHARD [n= size=] [late]
//	saved JOB STEP SHARD | logs JOB [step=] [after=] [limit=]
//	source NAME graph= scheme= [secrets=] | endpoint NAME url= [events=] [workflows=] [secrets=] [rotate]
//	receive SOURCE id= job= | deliver ENDPOINT/N status= [attempt=] [after=] | replay ENDPOINT[/N] | hook NAME [endpoint] change=
//	pausequeue Q | resumequeue Q | setqueue Q success= failure= canceled=AGE,COUNT,BYTES budget=JOBS,BYTES
//	drainqueue Q | undrainqueue Q | purgequeue Q | budget jobs= bytes=
//	schedule NAME graph= [cron=] [every=] [zone=] [missed=] [max=] [overlap=] [start=] [end=] [jitter=] [late=] [paused]
//	unschedule NAME | pause NAME | resume NAME | trigger NAME job= | backfill NAME from= to=  (times: from now)
//	dump | ticks NAME | result JOB | reopen | hash
//
// Every command must occur in some script. A new one needs no directive of its own: use "do".
func TestScripts(t *testing.T) {
	seen := make(map[protoreflect.Name]bool)
	ran := 0
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		ran++
		r := &fsmtest.Runner{
			H: fsmtest.NewHarness(t), Graphs: make(map[string]*dag.Graph), Grants: make(map[string][]txn.Grant),
			Names: make(map[string]string), Seen: seen,
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return r.Step(t, d) })
		r.H.Replay(3)
	})
	files, err := os.ReadDir("testdata/scripts")
	if err != nil || ran < len(files) {
		return // -run has selected only some scripts
	}
	for kinds, i := fsmtest.CommandKind.Fields(), 0; i < kinds.Len(); i++ {
		if name := kinds.Get(i).Name(); !seen[name] {
			t.Errorf("no script has the command %s: add testdata/scripts/%s.txt", name, name)
		}
	}
}
