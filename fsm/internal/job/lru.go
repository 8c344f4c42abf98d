package job

// LRU lists the large cached jobs by their last use. The links are in the jobs, so caching a job
// allocates nothing.
type LRU struct {
	Oldest, newest *Job
	Steps          int
}

// lruLinks is a job's place in LRU.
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
