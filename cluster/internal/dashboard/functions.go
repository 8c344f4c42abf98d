package dashboard

import (
	"cmp"
	"fmt"
	"html/template"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/drawing"
	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/cluster/internal/dashboard/jsontree"
	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// functions are the functions available to templates.
var functions = template.FuncMap{
	"age":       func(ms int64) string { return humanize.Duration(time.Since(time.UnixMilli(ms))) },
	"in":        func(ms int64) string { return humanize.Duration(time.Until(time.UnixMilli(ms))) },
	"moment":    func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05 MST") },
	"took":      took,
	"millis":    humanize.Millis,
	"runTime":   func(ms uint64) string { return humanize.CompactMillis(float64(ms)) },
	"count":     humanize.Count,
	"json":      func(doc string) template.HTML { return jsontree.Render(wording.JSON(doc)) },
	"unescape":  wording.JSON,
	"stateName": humanize.State,
	"errorType": humanize.ErrorType,
	"slotsOf":   slotsOf,
	"sumSlots":  sumSlots,
	"bulk":      func(do string) string { return bulks[do].Button },
	"unsigned":  func(n int64) uint64 { return uint64(max(n, 0)) },
	"taskName":  statusview.TaskName,
	"activity":  jobtree.StateOf,
	"look":      jobtree.LookOf,
	"arrows":    func() []string { return drawing.ArrowClasses },
	"span":      func(from, to int64) string { return jobtree.Duration(elapsed(from, to)) },
	"elapsed":   elapsed,
	"instant":   func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000") },
	// section builds the argument of a partial template: the frame, for links and forms, and the
	// data to show.
	"section": func(f *frame, v any) map[string]any { return map[string]any{"Frame": f, "View": v} },
	"num":     func(n *int64) int64 { return *n },
	"callbacks": func(b *apiv1.Batch) []string {
		return slices.DeleteFunc([]string{b.GetSuccessJob(), b.GetCompleteJob(), b.GetDeathJob()}, func(id string) bool { return id == "" })
	},
	"unsearched": statusview.Unsearched,
	"encoded":    isEncoded,
	"clock":      func(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04:05.000") },
	"level":      func(l int32) string { return fmt.Sprintf("%-5s", slog.Level(l)) },
	// indent keeps the further lines of a log entry from passing for entries of their own.
	"indent": strings.NewReplacer("\r\n", "\n    ", "\r", "\n    ", "\n", "\n    ").Replace,
	"state":  statusview.JobState,
	"shard":  statusview.ShardName,
	"lower":  strings.ToLower,
	"plural": humanize.Plural,
	"rate":   func(n float64) string { return fmt.Sprintf("%.1f", n) },
	"part": func(n, of uint64) string {
		if of == 0 {
			return "0"
		}
		return fmt.Sprint(n * 100 / of)
	},
	"times": func(s *apiv1.Schedule) string {
		if s.GetEveryMs() > 0 {
			return "every " + humanize.Millis(s.GetEveryMs())
		}
		return strings.TrimSpace(s.GetCron() + " " + s.GetZone())
	},
	"bound": describeLimit,
	"kinds": func(w *apiv1.Worker) string {
		var names []string
		for _, k := range w.GetKinds() {
			names = append(names, k.GetName())
		}
		return strings.Join(names[:min(len(names), 20)], ", ")
	},
	"size": humanize.Bytes,
	"join": func(names []string) string { return strings.Join(names, ", ") },
	"link": address,
	"reason": func(r *apiv1.Reason) string {
		if text, _, ok := strings.CutLast(r.GetText(), "; resume it with "); ok && r.GetCode() == "JOB_PAUSED" {
			return text // the job's page has a button
		}
		return r.GetText()
	},
	"ahead": stepsAhead,
	// button builds the argument of the template button. fields are extra pairs of name and value.
	"button": func(f *frame, do, name, text, ask string, fields ...any) map[string]any {
		more := url.Values{"do": {do}, "name": {name}, "namespace": {f.Namespace}, "back": {f.Back}}
		for pair := range slices.Chunk(fields, 2) {
			more.Set(fmt.Sprint(pair[0]), fmt.Sprint(pair[1]))
		}
		b := map[string]any{"Frame": f, "Do": do, "Text": text, "Ask": ask, "Fields": more}
		if actions[do].edit != nil {
			b["Href"] = "form?" + more.Encode()
		}
		return b
	},
}

// address returns the relative URL of a page with a query, given as pairs of name and value. Empty
// values are omitted.
func address(page string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		q.Del(pairs[i])
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	if len(q) == 0 {
		return page
	}
	return page + "?" + q.Encode()
}

// elapsed returns the milliseconds between two times. A to of 0 means now.
func elapsed(from, to int64) int64 { return cmp.Or(to, time.Now().UnixMilli()) - from }

func took(j *apiv1.JobStatus) string {
	switch {
	case j.GetStartsMs() != 0:
		return ""
	case j.GetFinishedMs() != 0:
		return humanize.Millis(j.GetFinishedMs() - j.GetCreatedMs())
	}
	return humanize.Duration(time.Since(time.UnixMilli(j.GetCreatedMs())))
}

// describeLimit says what a limit allows.
func describeLimit(l *apiv1.Limit) string {
	if l.GetKind() == "PAUSE" {
		if l.GetPerPartition() {
			return "a pause after a handler reported a rate limit"
		}
		if l.GetPartition() != "" {
			return "a pause by an operator, for the fairness key " + l.GetPartition()
		}
		return "a pause by an operator"
	}
	text := fmt.Sprintf("%d at a time", l.GetN())
	if l.GetPeriodMs() > 0 {
		text = fmt.Sprintf("%d per %s", l.GetN(), humanize.Millis(l.GetPeriodMs()))
	}
	if l.GetPerPartition() {
		text += " for each fairness key"
	}
	return text
}
