package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/signalform"
	"github.com/fanfold/fanfold/cluster/internal/signalcheck"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// signalWait is a step that waits for a signal.
type signalWait struct {
	Signal           string
	SinceMs, UntilMs int64  // 0 if unknown
	ID               uint64 // 0 while a function is running
}

// maxSignalWaits limits the waiting steps that a page shows.
const maxSignalWaits = 5

func (d *dashboard) waits(ctx context.Context, job *apiv1.JobStatus) (all []signalWait) {
	for _, s := range job.GetSteps() {
		if s.GetKind() != "signal" || s.GetState() != "WAITING" || len(all) == maxSignalWaits {
			continue
		}
		one := signalWait{Signal: s.GetTask(), ID: s.GetWait(), UntilMs: s.GetDueMs()}
		why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{
			Id: job.GetId(), Namespace: job.GetNamespace(), Step: s.GetName(),
		})
		if err == nil && len(why.GetReasons()) > 0 {
			one.SinceMs = why.GetReasons()[0].GetSinceMs()
		}
		all = append(all, one)
	}
	return all
}

// maxSignalReaders limits the tasks that a page asks about.
const maxSignalReaders = 20

// signalForm reads the wait that a form answers, and the initial texts of its fields. isOpen is false
// once that wait has ended, even if the job now waits for the same signal again.
func (f *form) signalForm(ctx context.Context) (texts signalform.Form, wait uint64, isOpen bool, err error) {
	signal := f.param("signal")
	wait, _ = strconv.ParseUint(f.param("wait"), 10, 64)
	job, err := f.job(ctx)
	isOpen = slices.ContainsFunc(job.GetSteps(), func(s *apiv1.StepStatus) bool { return s.GetWait() == wait })
	if err != nil || wait == 0 || (!isOpen && f.r == nil) {
		return texts, 0, false, cmp.Or(err, errWaitEnded)
	}
	if graph, err := f.graphOf(ctx, job); err == nil {
		examples := map[string]string{}
		texts = signalform.Infer(graph, signal, f.declaredExample(ctx, job, graph, signal), func(task string) string {
			if _, known := examples[task]; !known && len(examples) < maxSignalReaders {
				examples[task] = f.exampleInput(ctx, job, task)
			}
			return examples[task]
		})
	}
	f.Notes = []string{"The job reads a value like " + texts.Example + "."}
	if texts.Example == "" {
		f.Notes[0] = "The type of this signal is not known here, so copy the field names from your code."
	} else if texts.Partial {
		f.Notes[0] += " No worker reports the type of this signal, so it may have more fields."
	}
	return texts, wait, isOpen, nil
}

var errWaitEnded = notFound("this wait has ended: open the job to see what it waits for now")

// declaredExample returns "" unless the workers of a job's tasks agree on a signal's type.
func (d *dashboard) declaredExample(ctx context.Context, job *apiv1.JobStatus, graph *dag.Graph, signal string) string {
	q := &apiv1.DescribeSignalRequest{Namespace: job.GetNamespace(), Name: signal, Version: job.GetVersion()}
	q.Tasks = signalcheck.Readers(graph, maxSignalReaders)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	res, _ := call(ctx, d.api.DescribeSignal, q) // there may be no leader, or one before 0.6
	return res.GetExample()
}

// exampleInput returns "" unless a worker has registered the task under its own name.
func (d *dashboard) exampleInput(ctx context.Context, job *apiv1.JobStatus, task string) string {
	res, err := call(ctx, d.api.GetWorkflow, &apiv1.GetWorkflowRequest{
		Namespace: job.GetNamespace(), Name: task, Version: job.GetVersion(), Consistency: stale,
	})
	if err != nil || !res.GetWorkflow().GetTask() {
		return ""
	}
	return res.GetWorkflow().GetExample()
}

// sendSignal answers one wait of a job. The cluster checks the wait after the key, so the second of
// two clicks succeeds like the first.
func sendSignal(ctx context.Context, f *form) (saver, error) {
	texts, wait, _, err := f.signalForm(ctx)
	q := &apiv1.SendSignalRequest{
		Namespace: f.namespace, Id: f.name, Name: f.param("signal"), Wait: wait, By: actionReason,
		Value: []byte(texts.Example), Key: "~" + cmp.Or(derivedID(f.sent), rand.Text()), // the job sees no such key
	}
	in := bind(f, "input", "Value of "+q.Name+" (JSON)", &q.Value, document)
	if in.Required = true; in.isChanged {
		f.doubt(in, signalcheck.Fields(texts.Example, q.Value))
	}
	return saving(f.api.SendSignal, q), err
}

// createLink creates an approval link, with which one person can answer a job. The link is not stored.
func createLink(ctx context.Context, f *form) (saver, error) {
	texts, _, isOpen, err := f.signalForm(ctx)
	q := &apiv1.CreateLinkRequest{Name: f.param("signal"), Namespace: f.namespace, Id: f.name}
	f.Notes = append(f.Notes, "The link opens a single-use page on which anyone who has it can answer.")
	bind(f, "person", "Recipient", &q.Person, line("")).Required = true
	bind(f, "asks", "Question", &q.Asks, textOf("area", q.Name))
	bind(f, "within", "Valid for", &q.WithinMs, duration("7d"))
	answers := bind(f, "answers", "Answers, one LABEL=JSON per line", &texts.Answers, textOf("area", "Yes=true"))
	if answers.Required = true; f.r == nil || err != nil || !isOpen {
		return func(context.Context) error { return errWaitEnded }, err
	}
	var doubt error
	for line := range strings.Lines(texts.Answers) {
		label, text, _ := strings.Cut(line, "=")
		if value, err := parseJSON(text); err != nil {
			answers.Error = fmt.Sprintf(`invalid answer %.80q: use LABEL=JSON, such as Yes={"by":"card"}`, label)
		} else if strings.TrimSpace(line) != "" {
			q.Answers = append(q.Answers, &apiv1.Answer{Label: strings.TrimSpace(label), Value: value})
			doubt = cmp.Or(doubt, signalcheck.Fields(texts.Example, value))
		}
	}
	f.doubt(answers, doubt)
	path, sum := wire.NewAnswer(f.name)
	q.Sha256, _ = hex.DecodeString(f.once("sum", hex.EncodeToString(sum)))
	f.Secret, err = wire.AnswerURL(externalURL(f.r), f.once("generated", path))
	return saving(f.api.CreateLink, q), err
}

// externalURL returns the base URL by which the browser reaches the cluster. Only the referrer
// includes a proxy's path prefix.
func externalURL(r *http.Request) string {
	if page, err := url.Parse(r.Referer()); err == nil && page.Host == r.Host {
		// The prefix itself may contain Path.
		if prefix, _, found := strings.CutLast(page.EscapedPath(), Path); found {
			return page.Scheme + "://" + page.Host + prefix
		}
	}
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}
