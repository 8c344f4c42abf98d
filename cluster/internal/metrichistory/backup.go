package metrichistory

import "github.com/fanfold/fanfold/cluster/internal/restorewindow"

// Backup returns the last report of the continuous backup. The file has it so that a backup that
// does not come back after an outage of all nodes is noticed.
func (s *Store) Backup() restorewindow.Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.data.Backup
}

// SetBackup records a report. urgent means that more than its time has changed, so the file would
// mislead after a restart.
func (s *Store) SetBackup(r restorewindow.Report) (changed, urgent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.data.Backup
	s.data.Backup = r
	becameRestorable := old.UntilMS == 0 && r.UntilMS != 0
	becameBroken := old.BrokenMS == 0 && r.BrokenMS != 0
	return r != old, becameRestorable || becameBroken
}
