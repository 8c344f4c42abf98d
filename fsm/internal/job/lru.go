package job

// LRU orders the large cached jobs by their last use. The links are embedded in the jobs, so
// caching a job allocates nothing. Steps is the total number of steps of the listed jobs.
type LRU struct {
	Oldest, newest *Job
	Steps          int
}

// lruLinks is a job's node in the LRU list.
type lruLinks struct {
	older, Newer *Job
	Steps        int // the job's number of steps; 0: it is not in the list
}

// Remove takes a job out of the list, if it is listed.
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

// MarkUsed makes a job the most recently used one, and adds it if necessary.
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
