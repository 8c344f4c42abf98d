package dashboard

import (
	"cmp"
	"fmt"
	"html/template"
	"log/slog"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/dashboard/internal/jsontree"
	"github.com/fanfold/fanfold/cluster/glance"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// functions are what templates may call.
var functions = template.FuncMap{
	"age":    func(ms int64) string { return span(time.Since(time.UnixMilli(ms))) },
	"in":     func(ms int64) string { return span(time.Until(time.UnixMilli(ms))) },
	"moment": func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05 MST") },
	"took":   took,
	"between": func(from, to int64) string {
		if to == 0 {
			return span(time.Since(time.UnixMilli(from)))
		}
		return span(time.Duration(to-from) * time.Millisecond)
	},
	"millis":    millis,
	"count":     count,
	"json":      jsontree.Render,
	"lastError": lastError,
	"attempt":   attempt,
	"slotsOf":   slotsOf,
	"sumSlots":  sumSlots,
	"bulk":      func(do string) string { return bulks[do].Button },
	"unsigned":  func(n int64) uint64 { return uint64(max(n, 0)) },
	"taskName":  glance.Task,
	// activity is the most telling state of a job.
	"activity": func(j *apiv1.JobStatus) string { return cmp.Or(j.GetActivity().GetState(), glance.State(j)) },
	// section is what a part of a page takes: the frame for its links and forms, and what it shows.
	"section": func(f *frame, v any) map[string]any { return map[string]any{"Frame": f, "View": v} },
	"add":     func(a, b int64) int64 { return a + b },
	"num":     func(n *int64) int64 { return *n },
	"every": func(ms int64) string {
		if ms == 0 {
			return ""
		}
		return (time.Duration(ms) * time.Millisecond).String()
	},
	"callbacks": func(b *apiv1.Batch) []string {
		return slices.DeleteFunc([]string{b.GetSuccessJob(), b.GetCompleteJob(), b.GetDeathJob()}, func(id string) bool { return id == "" })
	},
	"encoded": func(text string) bool { return strings.Contains(text, `{"$encoded":`) },
	"clock":   func(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04:05.000") },
	"level":   func(l int32) string { return fmt.Sprintf("%-5s", slog.Level(l)) },
	"step":    stepAddress,
	"state":   glance.State,
	"shard":   glance.Shard,
	"lower":   strings.ToLower,
	"are": func(jobs uint64) string {
		if jobs == 1 {
			return "1 job will be"
		}
		return fmt.Sprintf("%d jobs will be", jobs)
	},
	"rate": func(n float64) string { return fmt.Sprintf("%.1f", n) },
	"part": func(n, of uint64) string {
		if of == 0 {
			return "0"
		}
		return fmt.Sprint(n * 100 / of)
	},
	"times": func(s *apiv1.Schedule) string {
		if s.GetEveryMs() > 0 {
			return "every " + span(time.Duration(s.GetEveryMs())*time.Millisecond)
		}
		return strings.TrimSpace(s.GetCron() + " " + s.GetZone())
	},
	"bound": bound,
	"kinds": func(w *apiv1.Worker) string {
		var names []string
		for _, k := range w.GetKinds() {
			names = append(names, k.GetName())
		}
		return strings.Join(names[:min(len(names), 20)], ", ")
	},
	"size": func(n uint64) string {
		for _, unit := range []string{"B", "kB", "MB", "GB"} {
			if n < 10_000 {
				return fmt.Sprintf("%d %s", n, unit)
			}
			n /= 1000
		}
		return fmt.Sprintf("%d TB", n)
	},
	"megabytes": func(n uint64) uint64 { return (n + 999_999) / 1_000_000 },
	"persecond": func(r *apiv1.SubmitRate) uint64 { return max(1, r.GetN()*1000/uint64(max(1, r.GetPeriodMs()))) },
	"quota":     func(any) *apiv1.Quota { return nil }, // of a namespace that has none
	"missed": func() [][2]string {
		return [][2]string{{"FIRE_ONCE", "run once"}, {"FIRE_ALL", "run all"}, {"SKIP", "skip"}}
	},
	"overlaps": func() [][2]string {
		return [][2]string{{"SKIP", "skip"}, {"ALLOW", "run concurrently"}, {"QUEUE_ONE", "wait for it to finish"}, {"CANCEL_OLD", "cancel it"}}
	},
	"join":    func(names []string) string { return strings.Join(names, ", ") },
	"link":    address,
	"has":     slices.Contains[[]string],
	"schemes": func() []string { return webhookSchemes },
	"events":  func() []string { return webhookEvents },
	// ahead are the steps that have not begun.
	"ahead": func(steps []*apiv1.StepStatus) (ahead []*apiv1.StepStatus) {
		for _, s := range steps {
			if s.GetState() == "BLOCKED" || s.GetState() == "SCHEDULED" {
				ahead = append(ahead, s)
			}
		}
		return ahead
	},
	// button is what the template of a form takes; fields are further ones, in pairs of name and value.
	"button": func(f *frame, do, name, text, ask string, fields ...any) map[string]any {
		more := map[string]any{}
		for i := 0; i+1 < len(fields); i += 2 {
			more[fmt.Sprint(fields[i])] = fields[i+1]
		}
		return map[string]any{"Frame": f, "Do": do, "Name": name, "Text": text, "Ask": ask, "Fields": more}
	},
}

// address is a page of the folder with what it shows, in pairs of name and value; empty values are left out.
func address(page string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if q.Del(pairs[i]); pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	if len(q) == 0 {
		return page
	}
	return page + "?" + q.Encode()
}

func took(j *apiv1.JobStatus) string {
	switch {
	case j.GetStartsMs() != 0:
		return ""
	case j.GetFinishedMs() != 0:
		return span(time.Duration(j.GetFinishedMs()-j.GetCreatedMs()) * time.Millisecond)
	}
	return span(time.Since(time.UnixMilli(j.GetCreatedMs())))
}

// bound says what a limit allows.
func bound(l *apiv1.Limit) string {
	text := fmt.Sprintf("%d at a time", l.GetN())
	if l.GetPeriodMs() > 0 {
		text = fmt.Sprintf("%d per %s", l.GetN(), millis(l.GetPeriodMs()))
	}
	if l.GetPerPartition() {
		text += " for each fairness key"
	}
	return text
}

// count writes a number with thousands separators.
func count(n uint64) string {
	text := strconv.FormatUint(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func plural(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return count(n) + " " + noun + "s"
}

func millis(ms int64) string { return span(time.Duration(ms) * time.Millisecond) }

// span is a time in at most two units.
func span(d time.Duration) string {
	switch {
	case d < 0:
		return "0 s"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return strings.TrimSuffix(fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60), " 0 s")
	case d < 48*time.Hour:
		return strings.TrimSuffix(fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60), " 0 min")
	}
	return fmt.Sprintf("%d days", int(d.Hours())/24)
}
