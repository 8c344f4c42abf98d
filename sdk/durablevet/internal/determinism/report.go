package determinism

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
)

// hazard is a kind of cause. Hazards of one rule differ in the form to write instead.
type hazard uint8

const (
	clock hazard = iota + 1
	clockSince
	clockUntil
	random
	environment
	timer
	selection
	inputOutput
	databaseWrite
	client
	stepOnly
)

// isValue reports whether the hazard matters only if its value is used.
func (h hazard) isValue() bool {
	return h >= clock && h <= environment
}

func (h hazard) isIO() bool {
	return h >= inputOutput
}

const (
	otherTime = "returns another time in each replay, so steps get different values or the job is held"
	repeats   = "runs again in each replay, which repeats its effect and can change its result"
)

// explanations has the parts of each hazard's message: what goes wrong, and what to write instead.
var explanations = map[hazard]struct{ rule, consequence, advice string }{
	clock:      {rule: "clock", consequence: otherTime, advice: "use durable.Now(ctx)"},
	clockSince: {rule: "clock", consequence: otherTime, advice: "use durable.Now(ctx).Sub(t)"},
	clockUntil: {rule: "clock", consequence: otherTime, advice: "use t.Sub(durable.Now(ctx))"},
	random: {
		rule:        "random",
		consequence: "returns another value in each replay, so later steps get a different one",
		advice:      "generate it in a durable.Step, and use the step's result",
	},
	environment: {
		rule:        "environment",
		consequence: "can differ on the worker that replays the function, which then takes another path",
		advice:      "read it in a durable.Step, or pass it in the input",
	},
	timer: {
		rule:        "timer",
		consequence: "waits again in each replay, and occupies a slot",
		advice:      "use durable.Sleep, or durable.After with durable.First",
	},
	selection: {rule: "select", consequence: "can choose another case in a replay", advice: "use durable.First"},

	inputOutput: {rule: "io", consequence: repeats, advice: "move it into a durable.Step"},
	databaseWrite: {
		rule:        "io",
		consequence: repeats,
		advice:      "move it into a durable.Step, and use outbox.Transact there if it must commit only once",
	},
	client: {
		rule:        "io",
		consequence: repeats,
		advice:      "use durable.Call, StartDetached, Send or Request, or move it into a durable.Step",
	},
	stepOnly: {
		rule:        "io",
		consequence: "belongs to a step, but here it runs in each replay",
		advice:      "call it inside a durable.Step, with that step's context",
	},
}

func (c *checker) reportCause(pos token.Pos, found cause) {
	e := explanations[found.Hazard]
	if e.rule == "clock" && len(found.Path) > 0 {
		// Steps may call the helper too, and durable.Now is not allowed in them.
		e.advice = "call durable.Now(ctx) in the durable function, and pass the time in"
	}
	c.report(pos, e.rule, "%s %s: %s%s", found.Name, e.consequence, e.advice, found.via())
}

func (c *checker) reportNested(pos token.Pos, step string, operation cause) {
	c.report(pos, "nested", "a replay skips %s, and with it %s, so the job is held: "+
		"call it in the function's body, before or after the step%s", step, operation.Name, operation.via())
}

func (c *checker) reportGoroutine(pos token.Pos, operation cause) {
	c.report(pos, "goroutine", "%s runs on another goroutine, so a replay meets the operations in another order "+
		"and the job is held: use durable.Start for each call, and then durable.All%s", operation.Name, operation.via())
}

func (c *checker) reportPlainTask(pos token.Pos, operation cause) {
	c.report(pos, "task", "%s panics in a plain task: "+
		"declare the task with durable.Define or durable.Declare%s", operation.Name, operation.via())
}

func (c *checker) reportDeferred(pos token.Pos, operation cause) {
	c.report(pos, "defer", "a deferred %s does not run if the job is canceled or times out, and runs too early in "+
		"a panic: use sdk.WithUndo, durable.CompensateWithKey or sdk.Finally%s", operation.Name, operation.via())
}

func (c *checker) reportDeadline(pos token.Pos, wait cause) {
	c.report(pos, "deadline", "%s ignores the deadline of its context: use sdk.JobTimeout on a call, "+
		"the timeout of Receive or Request, or durable.First with durable.After%s", wait.Name, wait.via())
}

func (c *checker) reportLateCancel(pos token.Pos) {
	c.report(pos, "cancel", "Cancel does not compensate a call after its Get: "+
		"return an error to have the job compensated")
}

func (c *checker) reportGetAfterCancel(pos token.Pos) {
	c.report(pos, "cancel", "Get keeps the effect of a canceled call that has succeeded first: "+
		"handle its result, or remove it to have the call compensated")
}

func (c *checker) reportOuterVariable(w write, step string) {
	name := w.variable.Name()
	if w.field != "" {
		name += "." + w.field
	}
	c.report(w.pos, "variable", "a replay skips %s, so %s keeps its old value: "+
		"return the value from the step, and assign the step's result", step, name)
}

// beforeSorting warns that the fix itself changes the order, which no replay can detect in steps of
// one name: a job in the middle of a payout would pay some people twice, and others never.
const beforeSorting = "before you deploy that, let the jobs that are inside the loop finish"

func (c *checker) reportMapRange(pos token.Pos, m ast.Expr, key types.Type) {
	name := "m"
	subject := "this map"
	if _, isLiteral := ast.Unparen(m).(*ast.CompositeLit); !isLiteral {
		name = types.ExprString(m)
		subject = name
	}
	sorted := fmt.Sprintf("slices.SortedFunc(maps.Keys(%s), compare)", name)
	if basic, ok := underlying(key).(*types.Basic); ok && basic.Info()&types.IsOrdered != 0 {
		sorted = fmt.Sprintf("slices.Sorted(maps.Keys(%s))", name)
	}
	c.report(pos, "map", "a replay ranges over %s in another order, so steps get the results of other items: "+
		"range over %s; %s", subject, sorted, beforeSorting)
}

func (c *checker) reportUnordered(pos token.Pos, value ast.Expr) {
	c.report(pos, "map", "%s is in a map's random order, so a replay gives the operations other items: "+
		"sort it first; before you deploy that, let the jobs that are using it finish", types.ExprString(value))
}

func (c *checker) reportMissingReason(pos token.Pos) {
	c.reports[reportKey{pos: pos, rule: "ignore"}] = "durablevet:ignore needs a reason: say why a replay is safe here"
}

// via returns the path to an indirect cause, as the end of a message.
func (a cause) via() string {
	if len(a.Path) == 0 {
		return ""
	}
	return fmt.Sprintf(" (via %s → %s at %s)", strings.Join(a.Path, " → "), a.Name, a.Where)
}

// where leaves out the directory, so that facts do not depend on the place of the checkout.
func (c *checker) where(pos token.Pos) string {
	position := c.pass.Fset.Position(pos)
	return fmt.Sprintf("%s:%d", filepath.Base(position.Filename), position.Line)
}

// reportKey identifies a report. Several roots can lead to the same one.
type reportKey struct {
	pos  token.Pos
	rule string
}

// report suggests no automatic fix, because most fixes change the journals of running jobs.
func (c *checker) report(pos token.Pos, rule, format string, args ...any) {
	key := reportKey{pos: pos, rule: rule}
	if c.reports[key] == "" && !c.isIgnored(pos) {
		c.reports[key] = fmt.Sprintf(format, args...)
	}
}

func (c *checker) flushReports() {
	keys := slices.SortedFunc(maps.Keys(c.reports), func(a, b reportKey) int {
		first := c.pass.Fset.Position(a.pos)
		second := c.pass.Fset.Position(b.pos)
		return cmp.Or(
			cmp.Compare(first.Filename, second.Filename),
			cmp.Compare(a.pos, b.pos),
			cmp.Compare(a.rule, b.rule),
		)
	})
	for _, key := range keys {
		c.pass.Report(analysis.Diagnostic{Pos: key.pos, Category: key.rule, Message: c.reports[key]})
	}
}
