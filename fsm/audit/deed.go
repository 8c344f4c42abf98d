package audit

import "github.com/fanfold/fanfold/fsm/record"

// Deed is an audit event: a change that a caller made, with who made it and from where.
type Deed struct {
	Place       Place
	AtMS        int64 // wall time
	Who         string
	Certificate string
	From        string
	Call        string
	Namespace   string
	What        string

	dueMS int64 // elapsed time at which the event expires
}

func (d *Deed) encode() []byte {
	e := record.NewEncoder(64 + len(d.What))
	e.Int(d.AtMS)
	e.Int(d.dueMS)
	e.Str(d.Who)
	e.Str(d.Certificate)
	e.Str(d.From)
	e.Str(d.Call)
	e.Str(d.Namespace)
	e.Str(d.What)
	return e
}

func decodeEvent(p Place, b []byte) *Deed {
	r := record.NewDecoder("deed", b)
	d := &Deed{Place: p, AtMS: r.Int(), dueMS: r.Int()}
	d.Who, d.Certificate, d.From, d.Call, d.Namespace, d.What = r.Str(), r.Str(), r.Str(), r.Str(), r.Str(), r.Str()
	r.End()
	return d
}
