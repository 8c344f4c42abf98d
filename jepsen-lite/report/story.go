package report

import (
	"fmt"
	"io"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/internal/story"
)

// printStory writes what the faults did to the jobs that a failed run names. x may be nil.
func printStory(w io.Writer, x *story.Explanation) {
	if x == nil {
		return
	}
	if len(x.Named) > 0 {
		fmt.Fprintln(w, "\nWhat happened to these jobs (a fault that a job met is not necessarily the cause):")
	}
	for _, h := range x.Named {
		if len(h.Sentences) == 0 {
			fmt.Fprintf(w, "  %s: no fault touched this job\n", plain(h.Mention))
		}
		for _, sentence := range h.Sentences {
			fmt.Fprintf(w, "  %s: %s\n", plain(h.Mention), plain(sentence))
		}
		fmt.Fprintf(w, "    (%s)\n", describeJob(h.Job))
	}
	if len(x.Named) == 1 && len(x.Named[0].Sentences) > 2 {
		fmt.Fprintln(w, "  The first jobs of a run meet every fault. If the check prints several wrong jobs, "+
			"you see which fault they share.")
	}
	if len(x.ByTask) > 0 && len(x.Named) == 0 {
		fmt.Fprintln(w, "\nNo job is named above. If the check prints a job's ID, key or input (\"order 205\"), "+
			"you see that job's faults.")
	}
	if len(x.ByTask) > 0 {
		fmt.Fprintln(w, "\nThe faults of all jobs, by task:")
	}
	for _, line := range x.ByTask {
		fmt.Fprintf(w, "  %s\n", plain(line))
	}
	if len(x.Fixes) > 0 {
		fmt.Fprintln(w, "\nThe usual fix for each kind of fault:")
	}
	for _, fix := range x.Fixes {
		fault := fix.Fault
		if len(x.Named) > 1 && fix.Jobs > 0 {
			fault += fmt.Sprintf(" (%d of these %d jobs)", fix.Jobs, len(x.Named))
		}
		printWrapped(w, fault+": "+fix.Text)
	}
}

func describeJob(j story.Job) string {
	text := "job " + j.ID.String()
	if j.Workflow != "" {
		text += " of " + j.Workflow
	}
	if j.Key != "" {
		text += ", key " + clip(j.Key, 80)
	}
	if j.Input != "" {
		text += ", input " + clip(j.Input, 80)
	}
	return plain(text)
}

// clip shortens a text to n characters and an ellipsis.
func clip(text string, n int) string {
	if short := fmt.Sprintf("%.*s", n, text); short != text {
		return short + "..."
	}
	return text
}

// printWrapped writes an indented paragraph.
func printWrapped(w io.Writer, text string) {
	const width = 110
	line := " "
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > width {
			fmt.Fprintln(w, line)
			line = "   "
		}
		line += " " + word
	}
	fmt.Fprintln(w, line)
}
