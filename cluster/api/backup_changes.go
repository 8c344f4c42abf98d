package api

import (
	"errors"
	"net/http"
	"strconv"
)

// ErrLogCut says that a node's log does not reach back that far.
var ErrLogCut = errors.New("this node's log does not go back that far")

// changesAtOnce bounds the answers that are in memory.
const changesAtOnce = 4

// changes answers GET /backup/changes?cluster=ID&after=INDEX with the applied entries that follow, as backup.Change has them. To who names another
// cluster, or none, it says only where this one is. With &kept the caller says that it can restore all until there.
func (b *backups) changes(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	after, err := strconv.ParseUint(query.Get("after"), 10, 64)
	if err != nil {
		http.Error(w, "after must be the index of the last entry that the caller has", http.StatusBadRequest)
		return
	}
	done, ok := b.begin(w, r, b.following)
	if !ok {
		return
	}
	defer done()
	b.s.cfg.BackedUp(0) // a continuous backup exists, whatever it has stored
	if query.Get("cluster") != b.s.h.ClusterID() {
		return
	}
	if query.Has("kept") {
		b.s.cfg.BackedUp(after)
	}
	switch changes, err := b.s.cfg.Changes(after); {
	case errors.Is(err, ErrLogCut):
		http.Error(w, err.Error(), http.StatusGone)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Length", strconv.Itoa(len(changes))) // who gets less knows
		_, _ = (&patient{w, http.NewResponseController(w)}).Write(changes)
	}
}
