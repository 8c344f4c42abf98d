package jobindex

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const (
	// searchTimeout limits one search. A search that reaches it returns the ID from which to
	// continue.
	searchTimeout = 250 * time.Millisecond
	// minRebuildAge is the age below which a text table is not rebuilt.
	minRebuildAge     = 10 * time.Second
	rebuildCostFactor = 20 // a table also lasts this many times its build time, so rebuilding uses at most 5% of a core
	// abandonAfter is how long a build continues without a search. The table then has fewer jobs.
	abandonAfter = 5 * time.Second
	// maxIDSkew is the tolerated skew between the clocks that generate job IDs. Because of it, a
	// new job may have an older ID than the table's newest.
	maxIDSkew = time.Second
	// maxRecentFailures limits how many jobs that failed after the table was built are checked.
	maxRecentFailures = 1000
)

// TextIndex finds the jobs of one node by substring. It is safe for concurrent use.
type TextIndex struct {
	onDemand[textTable]
	open     func() *fsm.View
	room     int           // bytes
	building chan struct{} // closed when the running build ends; nil if none; guarded by mu
	searched time.Time     // when the latest search began; guarded by mu
}

// NewText returns an empty text index. open returns a view of the node's current state.
func NewText(open func() *fsm.View) *TextIndex {
	return &TextIndex{open: open, room: sizeLimit(7)}
}

// TextQuery selects the jobs that match a filter and contain a text in their ID, key, headers,
// attributes, last error, workflow and task names, or the start of their input.
type TextQuery struct {
	fsm.JobFilter        // must have a namespace
	Text          string // case-insensitive
	// Keep, unless it is nil, is a further test for the jobs that match.
	Keep  func(fsm.JobID) (bool, error)
	After fsm.JobID // Next of the previous page; zero for the first page
	Limit int       // page size
}

// TextPage is a page of jobs, newest ID first.
type TextPage struct {
	Jobs     []*fsm.JobView
	Next     fsm.JobID // TextQuery.After for the next page; zero if all jobs have been searched
	Searched uint64    // number of jobs examined
}

// Find returns one page of results. v is a view of the same state. A search stops after about
// 250 ms, so a page may be short or empty even though Next is set.
func (f *TextIndex) Find(v *fsm.View, q TextQuery) (TextPage, error) {
	s := search{v: v, q: q, text: strings.ToLower(q.Text), deadline: time.Now().Add(searchTimeout), graphs: map[fsm.GraphHash]bool{}}
	if mayBeID(s.text) {
		s.id = []byte(strings.ToUpper(s.text))
	}
	x := f.table()
	edge := fsm.JobID{}
	if x != nil {
		edge = before(x.newest(), maxIDSkew)
		if err := s.findRecentFailures(x.takenMS); err != nil {
			return TextPage{}, err
		}
	}
	// Search the jobs that may be newer than the table, then the table, then the jobs that did not
	// fit.
	if q.After.IsZero() || x == nil || compare(q.After, edge) > 0 {
		if done, err := s.scan(q.After, edge); done || err != nil {
			return s.found, err
		}
		s.q.After = edge
	}
	if x == nil {
		return s.found, nil
	}
	if done, err := s.searchTable(x); done || err != nil {
		return s.found, err
	}
	if x.whole {
		return s.found, nil
	}
	last := x.oldest()
	if !s.q.After.IsZero() && compare(s.q.After, last) < 0 {
		last = s.q.After
	}
	_, err := s.scan(last, fsm.JobID{})
	return s.found, err
}

// search is the state of one call of Find.
type search struct {
	v        *fsm.View
	q        TextQuery
	text     string
	id       []byte // the text in upper case if it can be part of a job ID, else nil
	deadline time.Time
	graphs   map[fsm.GraphHash]bool // cache of graphMatches
	failed   []fsm.JobID            // matching jobs that failed after the table was built, newest first
	found    TextPage
}

// graphMatches reports whether the name of a workflow or of one of its tasks contains the text.
func (s *search) graphMatches(h fsm.GraphHash) (bool, error) {
	has, known := s.graphs[h]
	if !known {
		names, err := s.v.GraphNames(h)
		if err != nil {
			return false, err
		}
		has = strings.Contains(names, s.text)
		s.graphs[h] = has
	}
	return has, nil
}

// take adds a job to the page if it exists and matches the filter. full reports that it matched but
// did not fit.
func (s *search) take(id fsm.JobID) (full bool, err error) {
	j, err := s.v.Job(id)
	if err == fsm.ErrNotFound { // purged since it was indexed
		return false, nil
	}
	if err != nil || !s.selects(j) {
		return false, err
	}
	if s.q.Keep != nil {
		if kept, err := s.q.Keep(id); !kept {
			return false, err
		}
	}
	if len(s.found.Jobs) == s.q.Limit {
		s.found.Next = s.found.Jobs[len(s.found.Jobs)-1].ID
		return true, nil
	}
	s.found.Jobs = append(s.found.Jobs, j)
	return false, nil
}

func (s *search) selects(j *fsm.JobView) bool {
	f := &s.q.JobFilter
	return j.Namespace == f.Namespace && (f.State == 0 || f.State == j.State) && (f.Workflow == "" || f.Workflow == j.Workflow) &&
		(!f.Scheduled || j.StartsMS != 0) && f.Fits(j.Attributes) && (f.PartOf.IsZero() || f.PartOf == j.PartOf)
}

// scan searches the state for the jobs with until < ID < after; a zero bound is no bound. done
// reports that the page is full or the deadline has passed.
func (s *search) scan(after, until fsm.JobID) (done bool, err error) {
	var failed error
	var late, reached bool
	read := 0
	scan := fsm.JobScan{After: after, Filter: fsm.JobFilter{State: s.q.State}, Over: func() bool {
		read++
		late = read%256 == 0 && time.Now().After(s.deadline)
		return late
	}}
	last, err := s.v.ScanKnown(scan, func(k *fsm.Known) bool {
		reached = !until.IsZero() && compare(k.ID, until) <= 0
		if reached {
			return false
		}
		s.found.Searched++
		has := bytes.Contains(k.Text, []byte(s.text)) || (s.id != nil && hasID(k.ID, s.id))
		if !has {
			has, failed = s.graphMatches(k.Graph)
		}
		if has && failed == nil {
			done, failed = s.take(k.ID)
		}
		return !done && failed == nil
	})
	if late && !done && !reached {
		s.found.Next = last
		done = true
	}
	return done, cmp.Or(failed, err)
}

// findRecentFailures finds the matching jobs that failed after the table was built, because the
// table lacks their errors.
func (s *search) findRecentFailures(since int64) error {
	jobs, _, err := s.v.Dead(s.q.Namespace, &fsmpb.DeadFilter{SinceMs: since}, fsm.DeadToken{}, maxRecentFailures)
	for _, j := range jobs {
		if strings.Contains(strings.ToLower(wording.Message(j.ErrorType, j.Message)+"\x00"+j.ErrorType), s.text) {
			s.failed = append(s.failed, j.ID)
		}
	}
	slices.SortFunc(s.failed, func(a, b fsm.JobID) int { return compare(b, a) })
	return err
}

// searchTable searches the text table. done is as in scan.
func (s *search) searchTable(x *textTable) (done bool, err error) {
	at := x.after(s.q.After)
	s.found.Searched += uint64(x.jobs - at)
	graphMatch := make([]bool, len(x.graphs))
	anyGraph := false
	for i, h := range x.graphs {
		if graphMatch[i], err = s.graphMatches(h); err != nil {
			return false, err
		}
		anyGraph = anyGraph || graphMatch[i]
	}
	text := x.next(at, s.text)
	failures := s.failed
	for n := 0; at < x.jobs; n++ {
		// Find the next job that matches by text, graph name, ID or recent failure.
		next := text
		if anyGraph || s.id != nil {
			for next = at; next < text && !(anyGraph && graphMatch[x.entry(next).graph]) && !(s.id != nil && hasID(x.entry(next).id, s.id)); next++ {
			}
		}
		for len(failures) > 0 {
			pos := x.after(failures[0]) - 1
			if pos < at || pos >= x.jobs || x.entry(pos).id != failures[0] { // before this page, or not in the index
				failures = failures[1:]
				continue
			}
			next = min(next, pos)
			break
		}
		if next >= x.jobs {
			return false, nil
		}
		if done, err = s.take(x.entry(next).id); done || err != nil {
			return done, err
		}
		at = next + 1
		if text < at {
			text = x.next(at, s.text)
		}
		if n%64 == 63 && time.Now().After(s.deadline) {
			s.found.Next = x.entry(next).id
			return true, nil
		}
	}
	return false, nil
}

// before returns the lowest ID whose timestamp is d before that of id. The zero ID stays zero.
func before(id fsm.JobID, d time.Duration) fsm.JobID {
	var at ulid.ULID
	ms := ulid.ULID(id).Time()
	_ = at.SetTime(ms - min(ms, uint64(d.Milliseconds()))) // in range, because it is not above the time of a valid ID
	return fsm.JobID(at)
}

// minIDLength is the shortest text that is searched for in IDs. A shorter one would match too many.
const minIDLength = 6

// mayBeID reports whether a text can be part of a job ID.
func mayBeID(text string) bool {
	return len(text) >= minIDLength && len(text) <= ulid.EncodedSize && strings.Trim(text, "0123456789abcdefghjkmnpqrstvwxyz") == ""
}

// hasID reports whether an ID contains a text, which must be in upper case.
func hasID(id fsm.JobID, text []byte) bool {
	var buf [ulid.EncodedSize]byte
	return ulid.ULID(id).MarshalTextTo(buf[:]) == nil && bytes.Contains(buf[:], text)
}
