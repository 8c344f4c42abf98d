package dag

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag/portable"
)

// Moment evaluates the step's Until, and returns the time in Unix milliseconds, or 0 for null. It
// returns an error if the value is not an RFC 3339 time.
func (s *Step) Moment(r Resolver) (int64, error) {
	w := &limitedBuffer{}
	if err := Render(w, s.Until, r); err != nil {
		return 0, fmt.Errorf("the value of %s: %w", s.Until, err)
	}
	value := bytes.TrimSpace(w.Bytes())
	var text *string
	if bytes.HasPrefix(value, encodedMark) {
		return 0, fmt.Errorf("%s is encoded, so that the cluster cannot read it: have a task return the date, and nothing else", s.Until)
	}
	if err := json.Unmarshal(value, &text); err != nil {
		return 0, fmt.Errorf("%s is %.40s, and no date such as \"2030-12-24T18:00:00Z\"", s.Until, value)
	}
	if text == nil {
		return 0, nil
	}
	at, err := time.Parse(time.RFC3339Nano, *text)
	if err != nil {
		return 0, portable.Errorf("%s is %.40q, and no date such as \"2030-12-24T18:00:00Z\"", s.Until, *text)
	}
	return max(0, at.UnixMilli()), nil
}

func (c *checker) until(s *Step) {
	switch {
	case s.Until == nil:
	case s.Until.Op == "":
		c.addf("waits until no date: give it the job's input, a part of a value, or a constant")
	case s.Options.DelayMS != 0:
		c.addf("has delay_ms and until: leave one of them out")
	default:
		c.expr(s.Until)
	}
}

func copyUntil(e *Expr, p *problems, place *Step) *Expr {
	if e == nil {
		return nil
	}
	copied := copyExpr(*e, p, place)
	return &copied
}
