package jobindex

import (
	"bytes"
	"sort"
	"time"
	"unsafe"

	"github.com/fanfold/fanfold/fsm"
)

// textTable is an immutable copy of the searchable text of jobs, newest ID first, in parts of
// partJobs jobs. A substring search over a million jobs takes tens of milliseconds.
type textTable struct {
	parts   []textPart
	jobs    int
	graphs  []fsm.GraphHash
	whole   bool  // it has every job that existed at takenMS
	takenMS int64 // Unix time at which the build started
	built   time.Time
	cost    time.Duration
}

const partJobs = 1 << 14

type textPart struct {
	jobs []textEntry
	text []byte
}

type textEntry struct {
	id    fsm.JobID
	graph uint32 // index into textTable.graphs
	end   uint32 // end of its text in textPart.text
}

func (x *textTable) entry(i int) *textEntry { return &x.parts[i/partJobs].jobs[i%partJobs] }

func (x *textTable) newest() (id fsm.JobID) {
	if x.jobs > 0 {
		id = x.entry(0).id
	}
	return id
}

func (x *textTable) oldest() (id fsm.JobID) {
	if x.jobs > 0 {
		id = x.entry(x.jobs - 1).id
	}
	return id
}

// after returns the position of the first job older than id, or 0 if id is zero.
func (x *textTable) after(id fsm.JobID) int {
	if id.IsZero() {
		return 0
	}
	return sort.Search(x.jobs, func(i int) bool { return compare(x.entry(i).id, id) < 0 })
}

// next returns the position of the first job at or after the given position that contains text, or
// x.jobs.
func (x *textTable) next(from int, text string) int {
	for n := from / partJobs; n < len(x.parts); n++ {
		p := &x.parts[n]
		first, begin := 0, uint32(0)
		if n == from/partJobs && from%partJobs > 0 {
			first = from % partJobs
			begin = p.jobs[first-1].end
		}
		if found := bytes.Index(p.text[begin:], []byte(text)); found >= 0 {
			at := begin + uint32(found)
			return n*partJobs + first + sort.Search(len(p.jobs)-first, func(i int) bool { return p.jobs[first+i].end > at })
		}
	}
	return x.jobs
}

// buildTextTable reads the jobs of the state, newest first, up to room bytes. It asks after each
// part whether the table is still wanted.
func buildTextTable(v *fsm.View, room int, wanted func() bool) (*textTable, error) {
	began := time.Now()
	x := &textTable{whole: true, takenMS: began.UnixMilli()}
	graphs := map[fsm.GraphHash]uint32{}
	var p textPart // reused buffer; finished parts are copied out, so that they have no spare capacity
	finishPart := func() {
		if len(p.jobs) > 0 {
			x.parts = append(x.parts, textPart{append([]textEntry(nil), p.jobs...), append([]byte(nil), p.text...)})
			x.jobs += len(p.jobs)
			p.jobs, p.text = p.jobs[:0], p.text[:0]
		}
	}
	err := v.EachKnown(fsm.JobID{}, func(k *fsm.Known) bool {
		room -= len(k.Text) + int(unsafe.Sizeof(textEntry{}))
		if room < 0 {
			x.whole = false
			return false
		}
		graph, known := graphs[k.Graph]
		if !known {
			graph = uint32(len(x.graphs))
			graphs[k.Graph], x.graphs = graph, append(x.graphs, k.Graph)
		}
		p.text = append(p.text, k.Text...)
		p.jobs = append(p.jobs, textEntry{k.ID, graph, uint32(len(p.text))})
		if len(p.jobs) == partJobs {
			finishPart()
			x.whole = wanted()
		}
		return x.whole
	})
	finishPart()
	x.built = time.Now()
	x.cost = x.built.Sub(began)
	return x, err
}

// table returns the current table, and starts to rebuild it if it is stale. If there is none, it
// waits up to half of searchTimeout for the first build, and may return nil.
func (f *TextIndex) table() *textTable {
	f.mu.Lock()
	if f.current == nil || time.Since(f.current.built) > max(minRebuildAge, rebuildCostFactor*f.current.cost) {
		f.rebuild()
	}
	f.touch()
	f.searched = time.Now()
	current, building := f.current, f.building
	f.mu.Unlock()
	if current != nil {
		return current
	}
	wait := time.NewTimer(searchTimeout / 2)
	defer wait.Stop()
	select {
	case <-building:
	case <-wait.C:
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

func (f *TextIndex) wanted() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.searched) < abandonAfter
}

// rebuild starts to build a table in the background, unless a build is running. The caller holds
// mu.
func (f *TextIndex) rebuild() {
	if f.building != nil {
		return
	}
	f.building = make(chan struct{})
	go func() {
		v := f.open()
		table, err := buildTextTable(v, f.room, f.wanted)
		_ = v.Close()
		f.mu.Lock()
		defer f.mu.Unlock()
		if err == nil { // otherwise the state is being closed or replaced, and the next search retries
			f.current = table
		}
		close(f.building)
		f.building = nil
	}()
}
