package job

import (
	"github.com/fanfold/fanfold/dag"
)

// LRU lists the large cached jobs by their last use. The links are in the jobs, so caching a job
// allocates nothing.
type LRU struct {
	Oldest, newest *Job
	Steps          int
}

// lruLinks is a job's place in jobOrder.
type lruLinks struct {
	older, Newer *Job
	Steps        int // 0: not listed
}

func (o *LRU) Remove(j *Job) {
	l := j.LRU
	if l.Steps == 0 {
		return
	}
	if l.older != nil {
		l.older.LRU.Newer = l.Newer
	} else {
		o.Oldest = l.Newer
	}
	if l.Newer != nil {
		l.Newer.LRU.older = l.older
	} else {
		o.newest = l.older
	}
	o.Steps -= l.Steps
	j.LRU = lruLinks{}
}

func (o *LRU) MarkUsed(j *Job) {
	o.Remove(j)
	j.LRU = lruLinks{older: o.newest, Steps: len(j.Steps)}
	if o.newest != nil {
		o.newest.LRU.Newer = j
	} else {
		o.Oldest = j
	}
	o.newest = j
	o.Steps += j.LRU.Steps
}

// SizedSource estimates the memory of a list from the document that it has opened last. A list
// over a blob or over a map's results holds about one chunk and a window.
type SizedSource struct {
	Source
	Bytes int
}

func (s *SizedSource) Document(e *dag.Expr) (dag.Document, error) {
	doc, err := s.Source.Document(e)
	if _, chunked := doc.(*blobDoc); err == nil && !chunked {
		s.Bytes = 16<<10 + 2*int(doc.Size())
	}
	return doc, err
}
