// Package find finds jobs by a part of what people know them by.
//
// The state has no index of texts, for it would cost every job something that few are looked up by. The node that is asked makes one
// in its memory: the texts of all jobs in one long slice, which is gone over in some hundredths of a second for a million jobs. It
// is made anew as long as somebody searches, and goes when nobody does.
package find

import (
	"bytes"
	"cmp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const (
	// indexMax bounds the index, in bytes. Jobs that are older than it has room for are read from the state.
	indexMax = 192 << 20
	// A search answers within patience, and says from where the next one has to go on.
	patience = 250 * time.Millisecond
	// freshFor is the least age at which an index is made anew; one that took long to make stays for longer.
	freshFor = 10 * time.Second
	share    = 20 // it costs a twentieth of a core at most
	// idle is how long an index stays without a search.
	idle = 10 * time.Minute
	// apart is how far the clocks may be apart that give jobs their ids: a new job may have an older id than the index's newest.
	apart = time.Second
	// deathsMax is how many jobs that have died since are looked at.
	deathsMax = 1000
)

// Finder finds jobs in the state of this node. It is safe for concurrent use.
type Finder struct {
	open func() *fsm.View

	mu     sync.Mutex
	now    *index        // nil: there is none yet
	making chan struct{} // closed when the one that is being made is there
	forget *time.Timer
	room   int
}

// New makes a Finder of the state that open gives a view of.
func New(open func() *fsm.View) *Finder {
	return &Finder{open: open, room: int(min(indexMax, debug.SetMemoryLimit(-1)/7))} // -1 only reads
}

// Query selects jobs: those of a filter that mention a text.
type Query struct {
	fsm.JobFilter        // has a namespace
	Text          string // in any case
	// Keep, unless it is nil, is a further test for the jobs that match.
	Keep  func(fsm.JobID) (bool, error)
	After fsm.JobID
	Limit int
}

// Found is a page of jobs, the youngest ids first.
type Found struct {
	Jobs     []*fsm.JobView
	Next     fsm.JobID // after which a further search goes on; zero: all have been searched
	Searched uint64
}

// Find searches for a page. v is a view of the same state.
func (f *Finder) Find(v *fsm.View, q Query) (Found, error) {
	s := search{v: v, q: q, text: strings.ToLower(q.Text), end: time.Now().Add(patience), graphs: map[fsm.GraphHash]bool{}}
	if mayBeID(s.text) {
		s.id = []byte(strings.ToUpper(s.text))
	}
	x := f.index()
	edge := fsm.JobID{}
	if x != nil {
		edge = before(x.newest(), apart)
		if err := s.died(x.taken); err != nil {
			return Found{}, err
		}
	}
	// What the index may not have yet, then the index, then what it had no room for.
	if q.After.IsZero() || x == nil || compare(q.After, edge) > 0 {
		if done, err := s.scan(q.After, edge); done || err != nil {
			return s.found, err
		}
		s.q.After = edge
	}
	if x == nil {
		return s.found, nil
	}
	if done, err := s.look(x); done || err != nil {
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

// search is one search under way.
type search struct {
	v      *fsm.View
	q      Query
	text   string
	id     []byte // the text as a part of ids; nil: it can be none
	end    time.Time
	graphs map[fsm.GraphHash]bool // whose names have the text
	dead   []fsm.JobID            // that have died since the index was made, the youngest first
	found  Found
}

// names reports whether a name of a graph has the text.
func (s *search) names(h fsm.GraphHash) (bool, error) {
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

// take adds a job to the page, if it is there and the filter selects it. full: the page has no room for another.
func (s *search) take(id fsm.JobID) (full bool, err error) {
	j, err := s.v.Job(id)
	if err == fsm.ErrNotFound { // it was removed since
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
	return j.Namespace == f.Namespace && (f.State == 0 || f.State == j.State) && (f.Workflow == "" || f.Workflow == j.Workflow) && (!f.Scheduled || j.StartsMS != 0) && f.Fits(j.Attributes) && (f.PartOf.IsZero() || f.PartOf == j.PartOf)
}

// scan reads the jobs between two ids from the state. done: the page is full, or the time is over.
func (s *search) scan(after, until fsm.JobID) (done bool, err error) {
	var failed error
	err = s.v.EachKnown(after, func(k *fsm.Known) bool {
		if !until.IsZero() && compare(k.ID, until) <= 0 {
			return false
		}
		s.found.Searched++
		has := bytes.Contains(k.Text, []byte(s.text)) || s.id != nil && hasID(k.ID, s.id)
		if !has {
			has, failed = s.names(k.Graph)
		}
		if has && failed == nil {
			done, failed = s.take(k.ID)
		}
		if !done && s.found.Searched%256 == 0 && time.Now().After(s.end) {
			done, s.found.Next = true, k.ID
		}
		return !done && failed == nil
	})
	return done, cmp.Or(failed, err)
}

// died finds the jobs that have died since the index was made, for it does not know their errors.
func (s *search) died(since int64) error {
	jobs, _, err := s.v.Dead(s.q.Namespace, &fsmpb.DeadFilter{SinceMs: since}, fsm.DeadToken{}, deathsMax)
	for _, j := range jobs {
		if strings.Contains(strings.ToLower(j.Message+"\x00"+j.ErrorType), s.text) {
			s.dead = append(s.dead, j.ID)
		}
	}
	slices.SortFunc(s.dead, func(a, b fsm.JobID) int { return compare(b, a) })
	return err
}

// look goes over the index. done: as in scan.
func (s *search) look(x *index) (done bool, err error) {
	at := x.after(s.q.After)
	s.found.Searched += uint64(x.jobs - at)
	named := make([]bool, len(x.graphs))
	some := false
	for i, h := range x.graphs {
		if named[i], err = s.names(h); err != nil {
			return false, err
		}
		some = some || named[i]
	}
	text := x.next(at, s.text)
	dead := s.dead
	for n := 0; at < x.jobs; n++ {
		// The next job by any of the ways.
		next := text
		if some || s.id != nil {
			for next = at; next < text && !(some && named[x.job(next).graph]) && !(s.id != nil && hasID(x.job(next).id, s.id)); next++ {
			}
		}
		for len(dead) > 0 {
			place := x.after(dead[0]) - 1
			if place < at || place >= x.jobs || x.job(place).id != dead[0] { // before this page, or not in the index
				dead = dead[1:]
				continue
			}
			next = min(next, place)
			break
		}
		if next >= x.jobs {
			return false, nil
		}
		if done, err = s.take(x.job(next).id); done || err != nil {
			return done, err
		}
		if at = next + 1; text < at {
			text = x.next(at, s.text)
		}
		if n%64 == 63 && time.Now().After(s.end) {
			s.found.Next = x.job(next).id
			return true, nil
		}
	}
	return false, nil
}

// before is an id that is older than another one by a time; zero stays zero.
func before(id fsm.JobID, d time.Duration) fsm.JobID {
	var at ulid.ULID
	ms := ulid.ULID(id).Time()
	_ = at.SetTime(ms - min(ms, uint64(d.Milliseconds()))) // it was the time of an id
	return fsm.JobID(at)
}

func compare(a, b fsm.JobID) int { return bytes.Compare(a[:], b[:]) }

// idLeast is how much of an id is looked for. Less is in too many.
const idLeast = 6

// mayBeID reports whether a text can be a part of an id.
func mayBeID(text string) bool {
	return len(text) >= idLeast && len(text) <= ulid.EncodedSize && strings.Trim(text, "0123456789abcdefghjkmnpqrstvwxyz") == ""
}

// hasID reports whether an id has a text, which is in upper case here.
func hasID(id fsm.JobID, text []byte) bool {
	var buf [ulid.EncodedSize]byte
	return ulid.ULID(id).MarshalTextTo(buf[:]) == nil && bytes.Contains(buf[:], text)
}
