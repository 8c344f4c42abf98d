package jobcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	// shownEntries is how many of a journal's last entries `job show` prints by default.
	shownEntries = 20
	// shownJournals is how many functions of a job it prints the journals of.
	shownJournals = 10
	// journalPage is the largest page that a node returns.
	journalPage = 1000
)

// journalsOf returns the last n entries of each durable function of a job.
func journalsOf(ctx context.Context, client *apiclient.Client, job *apiv1.JobStatus, n uint) (all []output.Member, err error) {
	for _, step := range job.GetSteps() {
		if !step.GetFunction() || n == 0 || len(all) == shownJournals {
			continue
		}
		journal, err := lastEntries(ctx, client, job, step.GetName(), uint64(n))
		if err != nil {
			return nil, err
		}
		all = append(all, output.Member{Message: journal})
	}
	return all, nil
}

func lastEntries(ctx context.Context, client *apiclient.Client, job *apiv1.JobStatus, step string, n uint64) (*apiv1.ListJournalResponse, error) {
	q := &apiv1.ListJournalRequest{
		Id: job.GetId(), Namespace: job.GetNamespace(), Step: step, Tail: true, PageSize: uint32(min(n, journalPage)), WithValues: true, WithCurrent: true,
	}
	journal, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListJournal, q)
	if err != nil || uint64(len(journal.GetEntries())) >= min(n, journal.GetCount()) {
		return journal, err
	}
	journal.Entries, q.WithCurrent = nil, false
	q.Tail, q.After, q.PageSize = false, journal.GetCount()-min(n, journal.GetCount()), journalPage
	for more := true; more; {
		page, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListJournal, q)
		if err != nil {
			return nil, err
		}
		journal.Entries = append(journal.Entries, page.GetEntries()...)
		q.After += uint64(len(page.GetEntries()))
		more = page.GetMore() && q.After < journal.GetCount()
	}
	return journal, nil
}

func journalRows(rows *output.Rows, journal *apiv1.ListJournalResponse) {
	title := fmt.Sprintf("journal of %s: %d entries", journal.GetStep(), journal.GetCount())
	if journal.GetCount() == 1 {
		title = "journal of " + journal.GetStep() + ": 1 entry"
	}
	if shown := len(journal.GetEntries()); uint64(shown) < journal.GetCount() {
		title += fmt.Sprintf(", of which the last %d are shown (--entries)", shown)
	}
	if n := journal.GetRun(); n > 0 {
		title += fmt.Sprintf("; run %d", n+1)
	}
	rows.Add()
	rows.Add(title)
	entries := journal.GetEntries()
	if journal.Current != nil {
		entries = append(entries, journal.Current)
	}
	if len(entries) == 0 {
		return
	}
	rows.Add("ENTRY", "KIND", "NAME", "STATE", "STARTED", "OUTCOME")
	for _, e := range entries {
		name := e.GetName()
		if e.GetOccurrence() > 1 {
			name += fmt.Sprintf(" #%d", e.GetOccurrence())
		}
		rows.Add(e.GetNumber(), e.GetKind(), name, e.GetState(), time.UnixMilli(e.GetStartedMs()).UTC().Format(time.RFC3339),
			output.Dash(entryOutcome(e, rows.Wrapped)))
	}
}

// entryOutcome says what an entry has recorded, or what it waits for.
func entryOutcome(e *apiv1.JournalEntry, wholeError bool) string {
	var notes []string
	if e.GetJob() != "" {
		notes = append(notes, "job "+e.GetJob())
	}
	if len(e.GetCases()) > 0 {
		notes = append(notes, strings.Join(e.GetCases(), " or "))
	}
	switch {
	case e.GetError() != nil:
		text := cmp.Or(wording.Failure(e.GetError()), e.GetError().GetType())
		if !wholeError {
			text = shortened(text)
		}
		notes = append(notes, text)
	case e.GetLarge():
		notes = append(notes, fmt.Sprintf("%d bytes", e.GetSize()))
	case e.GetValue() != nil:
		notes = append(notes, shortened(string(e.GetValue())))
	case e.GetState() == "WAITING" && e.GetDueMs() != 0:
		notes = append(notes, "due at "+time.UnixMilli(e.GetDueMs()).UTC().Format(time.RFC3339))
	}
	if e.GetTookMs() > 0 {
		notes = append(notes, "took "+(time.Duration(e.GetTookMs())*time.Millisecond).String())
	}
	return strings.Join(notes, "; ")
}

func shortened(text string) string {
	const width = 80
	if runes := []rune(text); len(runes) > width {
		return string(runes[:width]) + "…"
	}
	return text
}
