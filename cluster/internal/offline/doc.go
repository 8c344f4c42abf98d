// Package offline works on the data directories of nodes that are not running: it reads and replays
// a log, skips an entry, takes a snapshot, and restores a backup. Other directories reach it through
// cluster/offline.go.
package offline
