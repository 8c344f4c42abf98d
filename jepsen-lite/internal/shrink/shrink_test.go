package shrink

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
)

// application returns the rule that its nth run violates, from 1, or "". With "idle", no task runs.
type application func(trial Trial, nth int) (rule string)

func failsUnder(kinds ...string) application {
	return func(trial Trial, _ int) string {
		if slices.Contains(kinds, trial.Nemesis) {
			return "Y4"
		}
		return ""
	}
}

// config runs the application without processes. The fault lost-signal-ack never takes effect.
func config(app application, out *strings.Builder, trials *[]string) Config {
	try := func(_ context.Context, trial Trial) (*report.Run, string, error) {
		*trials = append(*trials, trial.Nemesis)
		run := &report.Run{Jobs: []report.Figure{}, Again: "again " + trial.Nemesis}
		if trial.Nemesis != string(appfault.LostSignalAck) {
			run.Effective = []appfault.Kind{appfault.Kind(trial.Nemesis)}
		}
		if rule := app(trial, len(*trials)); rule == "idle" {
			run.Invalid = []string{"no task finished"}
		} else if rule != "" {
			run.Verdicts = []evidence.Verdict{{ID: rule, Rule: "a rule", Count: 1}}
			run.Verdicts[0].Violate("order 5 is wrong")
			run.Story = &diagnosis.Explanation{Held: rule == "Y5", Suspects: []appfault.Kind{appfault.LostSignalAck}}
			if rule == "Y3" {
				run.Unfinished = []string{"job 5"}
			}
		}
		return run, "dir", nil
	}
	return Config{Workers: 3, Settle: 2 * time.Minute, Try: try, Out: out}
}

func TestRun_NamesAKindOnlyWithEvidence(t *testing.T) {
	const all = "move repeat stall interruption drain kill-after-success kill lost-ack lost-signal-ack " +
		"deploy kill-worker freeze-worker"
	for _, test := range []struct {
		name   string
		first  []appfault.Kind
		app    application
		trials string
		output []string
		passes bool
	}{{
		name: "the second suspect", first: []appfault.Kind{appfault.Stall, appfault.LostAck},
		app:    failsUnder("lost-ack"),
		trials: "none stall lost-ack lost-ack none",
		output: []string{"FAILED: the fault lost-ack alone", "sdk.JobKey", "again:     again lost-ack"},
	}, {
		name: "a simpler kind explains the suspect", first: []appfault.Kind{appfault.Kill},
		app:    failsUnder("kill", "repeat", "move"),
		trials: "none kill move move none",
		output: []string{"FAILED: the fault move alone", "Pass values between steps"},
	}, {
		name: "a held function", first: []appfault.Kind{appfault.Move},
		app: func(trial Trial, _ int) string {
			return map[string]string{"move": "Y5"}[trial.Nemesis]
		},
		trials: "none move move none",
		output: []string{"usual fix: After any fault"},
	}, {
		name: "no fault is needed", app: failsUnder("none"),
		trials: "none none",
		output: []string{"FAILED: the test fails without faults\n", "state survives"},
	}, {
		name: "only several workers are needed",
		app: func(trial Trial, _ int) string {
			return map[int]string{3: "Y4"}[trial.Workers]
		},
		trials: "none none",
		output: []string{"fails without faults, but passed with one worker"},
	}, {
		name: "state survives", first: []appfault.Kind{appfault.LostAck},
		app: func(_ Trial, nth int) string {
			return map[bool]string{true: "Y4"}[nth > 1]
		},
		trials: "none lost-ack lost-ack none none",
		output: []string{"so state survives between runs"},
	}, {
		name: "only a longer run is needed", first: []appfault.Kind{appfault.LostAck},
		app: func(trial Trial, _ int) string {
			return map[bool]string{true: "Y4"}[trial.Time > 20*time.Second]
		},
		trials: "none lost-ack lost-ack none none",
		output: []string{"fails without faults in 30s, although not in 12s"},
	}, {
		name: "a correct lock outlasts a short wait", first: []appfault.Kind{appfault.Move, appfault.LostAck},
		app: func(trial Trial, nth int) string {
			if trial.Nemesis == "move" && trial.Settle < time.Minute {
				return "Y3"
			}
			return failsUnder("lost-ack")(trial, nth)
		},
		trials: "none move move lost-ack lost-ack none",
		output: []string{"with jobs still waiting after 20s", "FAILED: the fault lost-ack alone"},
	}, {
		name: "a simpler suspect is untested", first: []appfault.Kind{appfault.KillOne}, app: failsUnder("kill-one"),
		trials: "none kill-one repeat lost-ack lost-signal-ack kill-one none",
		output: []string{"FAILED: the fault kill-one alone", "or else:   These jobs also met lost-signal-ack"},
	}, {
		name: "a load that starts slowly",
		app: func(trial Trial, nth int) string {
			if trial.Time < slowStart {
				return "idle"
			}
			return failsUnder("move")(trial, nth)
		},
		trials: "none none move move none",
		output: []string{"FAILED: the fault move alone"},
	}, {
		name: "the last run does no work", passes: true,
		app: func(_ Trial, nth int) string {
			return map[int]string{2: "Y4", 3: "Y4", 4: "idle", 5: "idle"}[nth]
		},
		trials: "none move move none none",
		output: []string{"INCONCLUSIVE: in 30s without faults, no task finished"},
	}, {
		name: "one failure by chance",
		app: func(_ Trial, nth int) string {
			return map[int]string{2: "Y4"}[nth]
		},
		trials: "none move move " + all + " none",
		output: []string{"FAILED: a run failed, but no single kind"},
	}, {
		name: "two different failures",
		app: func(_ Trial, nth int) string {
			return map[int]string{2: "Y4", 3: "Y1"}[nth]
		},
		trials: "none move move " + all + " none",
		output: []string{"FAILED: a run failed, but no single kind"},
	}, {
		name: "a failure that the fault cannot have caused", app: failsUnder("lost-signal-ack"),
		trials: "none " + all + " none",
		output: []string{"failed, although the fault never took effect", "no single kind"},
	}, {
		name: "no single kind", app: failsUnder(), passes: true,
		trials: "none " + all,
		output: []string{"INCONCLUSIVE: no single kind", "untested:  lost-signal-ack"},
	}} {
		t.Run(test.name, func(t *testing.T) {
			var out strings.Builder
			var trials []string
			c := config(test.app, &out, &trials)
			c.First = test.first
			failed, err := Run(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			if failed == test.passes {
				t.Errorf("got failed %v, want %v", failed, !test.passes)
			}
			if got := strings.Join(trials, " "); got != test.trials {
				t.Errorf("got the runs %q, want %q", got, test.trials)
			}
			for _, want := range test.output {
				if !strings.Contains(out.String(), want) {
					t.Errorf("no %q in:\n%s", want, &out)
				}
			}
		})
	}
}

func TestRun_GivesNoVerdictAfterAnInterruption(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	app := func(Trial, int) string {
		interrupt()
		return ""
	}
	var out strings.Builder
	if _, err := Run(ctx, config(app, &out, new([]string))); !errors.Is(err, context.Canceled) {
		t.Errorf("got the error %v, want context.Canceled", err)
	}
	if out.Len() > 0 {
		t.Errorf("got the output %q, want none", &out)
	}
}

func TestRun_AdvisesAnErrorOnlyToATaskThatReturnedNone(t *testing.T) {
	const returnAnError, markLast = "Return the context's error", "mark work as done last"
	for event, wantsError := range map[diagnosis.Kind]bool{diagnosis.Drained: false, diagnosis.DrainedSuccess: true} {
		var out strings.Builder
		c := config(failsUnder("drain"), &out, new([]string))
		try := c.Try
		c.Try = func(ctx context.Context, trial Trial) (*report.Run, string, error) {
			run, dir, err := try(ctx, trial)
			if run.Story != nil {
				run.Story = diagnosis.NewBook(nil, []diagnosis.Event{{Kind: event}}).Explain("wrong", nil)
			}
			return run, dir, err
		}
		if _, err := Run(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		fix := strings.Join(strings.Fields(out.String()), " ")
		if got := strings.Contains(fix, returnAnError); got != wantsError {
			t.Errorf("%s: got the advice %q: %v, want %v", event, returnAnError, got, wantsError)
		}
		if !strings.Contains(fix, markLast) {
			t.Errorf("%s: no %q in:\n%s", event, markLast, &out)
		}
	}
}
