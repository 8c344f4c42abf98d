package dashboard

import (
	"fmt"
	"html/template"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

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
	"millis": func(ms int64) string { return span(time.Duration(ms) * time.Millisecond) },
	"add":    func(a, b int64) int64 { return a + b },
	"num":    func(n *int64) int64 { return *n },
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
	"bound": func(l *apiv1.Limit) string {
		text := fmt.Sprintf("%d at a time", l.GetN())
		if l.GetPeriodMs() > 0 {
			text = fmt.Sprintf("%d per %s", l.GetN(), span(time.Duration(l.GetPeriodMs())*time.Millisecond))
		}
		if l.GetPerPartition() {
			text += ", per partition"
		}
		return text
	},
	"kinds": func(w *apiv1.Worker) string {
		var names []string
		for _, k := range w.GetKinds() {
			names = append(names, k.GetName())
		}
		return strings.Join(names[:min(len(names), 20)], ", ")
	},
	"slots": func(qs []*apiv1.QueueSlots) string {
		var all []string
		for _, q := range qs {
			all = append(all, fmt.Sprintf("%s %d", q.GetQueue(), q.GetSlots()))
		}
		return strings.Join(all, ", ")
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
	// list is the page of the menu that a page belongs to.
	"list": func(page string) string {
		if of := map[string]string{"job": "jobs", "task": "jobs", "map": "jobs", "bulk": "jobs", "queue": "queues", "schedule": "schedules", "batch": "batches", "deadjobs": "dead", "deliveries": "webhooks", "delivery": "webhooks", "start": "jobs", "versions": "jobs", "tokens": "cluster"}[page]; of != "" {
			return of
		}
		return page
	},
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
		if pairs[i+1] != "" {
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
		return fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%d days", int(d.Hours())/24)
}
