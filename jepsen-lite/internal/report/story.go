package report

import (
	"fmt"
	"io"

	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

// maxStoryLines limits the stories in the terminal. Only the first job's may be longer.
const maxStoryLines = 8

// printStory writes what the faults did to the jobs that a failed run names. x may be nil.
func printStory(w io.Writer, x *diagnosis.Explanation) {
	if x == nil {
		return
	}
	if len(x.Named) == 0 {
		fmt.Fprintln(w, "\nNo job is named above. If the check prints a job's ID, key or input (\"order 205\"), "+
			"you see that job's faults.")
		return
	}
	fmt.Fprintln(w, "\nWhat happened to these jobs (a fault that a job met is not necessarily the cause):")
	printed := 0
	for _, h := range x.Named {
		sentences := h.Sentences
		if len(sentences) == 0 {
			sentences = []string{x.Untouched}
		}
		printed += len(sentences) + 1
		if printed > maxStoryLines && h.ID != x.Named[0].ID {
			return
		}
		for _, sentence := range sentences {
			fmt.Fprintf(w, "  %s: %s\n", plain(h.Mention), plain(sentence))
		}
		fmt.Fprintf(w, "    (%s)\n", describeJob(h.Job))
	}
}

func describeJob(j diagnosis.Job) string {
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
