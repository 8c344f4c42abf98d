package shrink

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
)

// freshState does not advise deleting anything, because the database may be shared.
const freshState = "Each run gets a new cluster and an empty FANFOLD_CHAOS_DIR, but your own services keep their " +
	"data. Derive a schema or a key prefix from that directory's path, so that each run starts empty."

// describe returns the result of a trial in a few words.
func (s *search) describe(o *outcome) string {
	text := o.Result
	switch {
	case o.Nemesis == appfault.None || o.tookEffect():
	case o.failed():
		text += ", although the fault never took effect"
	default:
		text = "not tested: the fault never took effect"
	}
	if o.Settle < s.Settle && o.failed() && o.leftJobsWaiting() {
		text += fmt.Sprintf(", with jobs still waiting after %v", o.Settle.Round(time.Second))
	}
	if o.Workers != s.Workers {
		text += " with one worker"
	}
	return text
}

func (s *search) printKind(o *outcome) {
	report.PrintEvidence(s.Out, *o.run)
	fmt.Fprintf(s.Out, "\nFAILED: the fault %s alone reproduces the failure\n", o.Nemesis)
	info := appfault.Kind(o.Nemesis).Info()
	s.paragraph("fault:", "It "+info.About+".")
	s.paragraph("usual fix:", usualFix(info, o.run.Story))
	// A simpler fault that could not be aimed has not been ruled out.
	for _, simpler := range info.Includes {
		suspected := o.run.Story != nil && slices.Contains(o.run.Story.Suspects, simpler)
		if suspected && slices.Contains(s.idle, simpler) {
			s.paragraph("or else:", fmt.Sprintf("These jobs also met %s, which could not be tested alone. %s",
				simpler, simpler.Info().Fix))
		}
	}
	s.printCommands(o)
}

// usualFix returns the advice for a fault that has reproduced the failure. x may be nil.
func usualFix(info appfault.Info, x *diagnosis.Explanation) string {
	if x == nil {
		return info.Fix
	}
	if x.Held { // whatever the fault was, it only made the function run again
		return diagnosis.ReplayFix
	}
	fix := info.Fix
	if x.IgnoredDrain {
		fix += " " + diagnosis.IgnoredDrainFix
	}
	if x.Replays {
		fix += " " + diagnosis.ReplayFix
	}
	return fix
}

// explainControl says why the first run without faults has not passed.
func (s *search) explainControl(ctx context.Context, control *outcome) error {
	if !control.failed() {
		fmt.Fprintf(s.Out, "\nINCONCLUSIVE: in %v without faults, %s\n", control.Time, control.Sentence)
		s.paragraph("next:", "If the load needs longer, add --time.")
		s.printCommands(control)
		return nil
	}
	passesAlone := false
	if s.Workers > 1 {
		alone, err := s.control(ctx, 1, 0)
		if err != nil {
			return err
		}
		passesAlone = alone.Result == report.Passed
	}
	report.PrintEvidence(s.Out, *control.run)
	if passesAlone {
		fmt.Fprintln(s.Out, "\nFAILED: the test fails without faults, but passed with one worker")
		s.paragraph("usual fix:", "The steps of a job can run in different processes even without the fault move. "+
			appfault.Move.Info().Fix+" If they already do, look for a race between jobs.")
	} else {
		fmt.Fprintln(s.Out, "\nFAILED: the test fails without faults")
		s.paragraph("causes:", fmt.Sprintf("The bug may need no fault. The load may need more than %v (add --time), "+
			"or an effect may come over a second after its job's success. Or state survives between runs. %s",
			control.Time, freshState))
	}
	s.printCommands(control)
	return nil
}

// explainLastControl says why a run without faults has failed, although the first one passed.
func (s *search) explainLastControl(ctx context.Context, first, last *outcome) error {
	needsTime := false
	if last.Time > first.Time {
		short, err := s.control(ctx, s.Workers, first.Time)
		if err != nil {
			return err
		}
		needsTime = short.Result == report.Passed
	}
	report.PrintEvidence(s.Out, *last.run)
	if needsTime {
		fmt.Fprintf(s.Out, "\nFAILED: the test fails without faults in %v, although not in %v\n", last.Time, first.Time)
	} else {
		fmt.Fprintln(s.Out, "\nFAILED: a run without faults passed at first and then did not, so state survives "+
			"between runs, or the test fails by chance")
		s.paragraph("next:", freshState)
	}
	s.printCommands(last)
	return nil
}

func (s *search) printNoKind() {
	verdict := "INCONCLUSIVE: no single kind of fault reproduces the failure"
	if s.failure != nil {
		verdict = "FAILED: a run failed, but no single kind of fault reproduces the failure twice"
	}
	fmt.Fprintf(s.Out, "\n%s\n", verdict)
	if len(s.idle) > 0 {
		s.paragraph("untested:", appfault.Join(s.idle, ", "))
	}
	s.paragraph("next:", "The bug may need two kinds together, or longer runs (add --time 1m). Data from an earlier "+
		"run may also hide it. The report of the failed run has the usual fix for each suspected fault.")
	if s.failure != nil {
		s.printCommands(s.failure)
		return
	}
	fmt.Fprintf(s.Out, "again:     %s\n", s.Command)
}

func (s *search) printCommands(o *outcome) {
	fmt.Fprintf(s.Out, "report:    %s\n", filepath.Join(o.dir, "report.html"))
	fmt.Fprintf(s.Out, "again:     %s\n", o.run.Again)
}

// paragraph writes a text beside its label.
func (s *search) paragraph(label, text string) {
	const indent, width = 10, 110
	line := fmt.Sprintf("%-*s", indent, label)
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > width {
			fmt.Fprintln(s.Out, line)
			line = strings.Repeat(" ", indent)
		}
		line += " " + word
	}
	fmt.Fprintln(s.Out, line)
}
