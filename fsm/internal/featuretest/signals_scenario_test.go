package featuretest

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// signalScenario is a machine with one worker, whose tasks the test completes in the order of dispatch.
type signalScenario struct {
	*fsmtest.Harness
	t       *testing.T
	running []txn.Grant
}

func newSignalScenario(t *testing.T, version uint32) *signalScenario {
	s := &signalScenario{Harness: fsmtest.NewHarness(t), t: t}
	s.do(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 20, "t", "u"))
	return s
}

// do applies commands that must all be accepted.
func (s *signalScenario) do(cmds ...*fsmpb.Command) *txn.Result {
	s.t.Helper()
	r := s.Apply(cmds...)
	for i, a := range r.Answers {
		if a.Refusal != nil || a.Again {
			s.t.Fatalf("command %d: %v, %+v", i, a.Refusal, a)
		}
	}
	s.running = append(s.running, r.Grants...)
	return r
}

func (s *signalScenario) wait(ms int64) {
	s.Now += ms
	s.do()
}

// next checks the inputs of all running tasks, and removes and returns the oldest.
func (s *signalScenario) next(inputs ...string) txn.Grant {
	s.t.Helper()
	var got []string
	for _, g := range s.running {
		got = append(got, s.Input(g))
	}
	if !slices.Equal(got, inputs) {
		s.t.Fatalf("running tasks have the inputs %q, want %q", got, inputs)
	}
	if len(got) == 0 {
		return txn.Grant{}
	}
	g := s.running[0]
	s.running = s.running[1:]
	return g
}

// handle completes the only running task, which must have the given input.
func (s *signalScenario) handle(input, result string) {
	s.t.Helper()
	s.do(fsmtest.Complete(s.next(input), result))
}

// expect checks a job's state and how many signals it holds, and returns its successor.
func (s *signalScenario) expect(id record.JobID, state record.JobState, buffered uint64) record.JobID {
	s.t.Helper()
	j := s.Job(id)
	if j.State != state || j.Signals != buffered {
		s.t.Fatalf("job is %s with %d buffered signals, want %s with %d\n%s", j.State, j.Signals, state, buffered, s.M.Dump())
	}
	return j.Next
}

func (s *signalScenario) rejected(c *fsmpb.Command, code refusal.Code, text string) {
	s.t.Helper()
	if r := s.Apply(c).Answers[0].Refusal; r == nil || r.Code != code || !strings.Contains(r.Message, text) {
		s.t.Fatalf("got %v, want %s with %q", r, code, text)
	}
}

func send(to record.JobID, name string, value any) *fsmpb.Command {
	c := fsmtest.Signal(to, "", "", fmt.Sprint(value))
	c.GetSendSignal().Name = name
	return c
}

func sendAbout(subject, name string, value any) *fsmpb.Command {
	c := send(record.JobID{}, name, value)
	c.GetSendSignal().Subject = subject
	return c
}

func keyedSignal(key string, c *fsmpb.Command) *fsmpb.Command {
	c.GetSendSignal().Key = key
	return c
}

// withSignal turns a submission into one that carries the signal "go".
func withSignal(submit *fsmpb.Command, unique string, value any) *fsmpb.Command {
	c := send(record.JobID{}, "go", value)
	c.GetSendSignal().Start = submit.GetSubmitJob()
	if unique != "" {
		submit.GetSubmitJob().Options, _ = proto.Marshal(&fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: unique}})
	}
	return c
}

// graph builds a workflow from steps in JSON. In them, $name is a step's result and @name the value
// of the signal that it took. With again, the job continues as new while the output is true.
func graph(t *testing.T, again bool, output string, steps ...string) *dag.Graph {
	t.Helper()
	doc := `{"v":1,"name":"w","steps":[` + strings.Join(steps, ",") + `],"output":$` + output
	if again {
		doc += `,"again":{"when":[{"of":$` + output + `,"is":[true]}],"input":{"op":"input"}}`
	}
	doc = reference.ReplaceAllStringFunc(doc+"}", func(ref string) string {
		step := `{"op":"step","step":"` + ref[1:] + `"}`
		if ref[0] == '@' {
			return `{"op":"pick","of":` + step + `,"at":"/value"}`
		}
		return step
	})
	g, err := dag.Decode([]byte(doc))
	if err != nil {
		t.Fatalf("%v\n%s", err, doc)
	}
	return g
}

var reference = regexp.MustCompile(`[$@]\w+`)

const (
	input      = `{"op":"input"}`
	undoOption = `"undo":{"task":"u"}`
)

func step(kind, name, task, in string, more []string) string {
	fields := []string{fmt.Sprintf(`"name":%q,"kind":%q,"input":%s`, name, kind, in)}
	if task != "" {
		fields = append(fields, fmt.Sprintf(`"task":%q`, task))
	}
	return "{" + strings.Join(append(fields, more...), ",") + "}"
}

// await waits for the signal that has the step's name, without trailing digits.
func await(name string, more ...string) string {
	return step("signal", name, strings.TrimRight(name, "0123456789"), input, more)
}

func task(name, in string, more ...string) string { return step("task", name, "t", in, more) }

func raceStep(name, options string, values ...string) string {
	return step("some", name, "", `{"op":"first","any":[`+strings.Join(values, ",")+`]}`, []string{`"options":{` + options + `}`})
}

// winner returns the expression for the value of a race with one winner.
func winner(race string) string {
	return `{"op":"pick","of":$` + race + `,"at":"/values/0"}`
}

func after(steps ...string) string {
	b, _ := json.Marshal(steps)
	return `"after":` + string(b)
}
