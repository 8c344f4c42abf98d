// Package export writes a table's rows as files, and replaces the files of an earlier export with
// them. No store can replace several files at once, so the package also makes an incomplete
// replacement visible to readers. Package data has the tasks that call it.
//
// # Terms
//
//   - A Destination is the directory or bucket that an export writes to. It holds one data set. A
//     Layout is a file format, such as CSV, and gives the files their extension.
//   - A part is the file with the rows of one partition of the table, such as part-00007.csv.
//   - An export may divide its rows among Hive-style directories, such as day=2026-01-31/ (Columns).
//     Each partition then writes a part into every directory for which it has rows.
//   - The scope of an export is the directory below which it replaces all parts.
//   - A claim is a file in the destination by which a running export announces itself. Exports whose
//     scopes overlap have their turns one after another. Package claim implements both.
//   - A staged file is a new part that readers cannot see: a hidden file in a directory, or an open
//     upload in a bucket. To publish it is to rename or complete it.
//   - A marker and a list tell jobs that the parts of a directory are not a whole export (readers.go).
//   - The history records which jobs have exported to a destination, so that the retry of an old job
//     does not replace a later export (retry.go). It is kept with the jobs' tables.
//
// # The protocol
//
// One task for each partition calls Destination.Stage. One last task runs a Publication:
//
//  1. It takes the turn, unless the destination has another data set or the job is an outdated retry.
//  2. It stages again, from the table, whatever is no longer staged or belongs to another job.
//  3. It discards what ended exports have staged, so that no late request can publish that.
//  4. It checks for a cancellation for the last time. Up to here, readers see no change.
//  5. It writes the markers, removes _SUCCESS, and publishes the parts and lists.
//  6. It deletes the other old parts, what its own attempts have left, and the markers.
//  7. It ends the claim, and writes _SUCCESS unless another export has left a marker.
//
// If the task stops in step 5 or 6, the markers stay until its next attempt or a later export has
// completed the directories. A store that cannot stage gets its parts in step 5, written in place.
//
// # Rarer cases
//
//   - An attempt that continues a turn skips the checks of step 1, which the export has passed.
//   - A job that cannot be asked about, such as one in a namespace that the worker's token cannot read,
//     loses its turn after two minutes without a heartbeat, and its staged files after a day.
//   - An export without a job, or a job with another data store, is not in the history. A retry then
//     fails if the parts are newer than its job, or if the destination's clock leaves that in doubt.
//   - An export without directory columns examines only 1,000 other files for such directories.
//   - A destination has one _skipped.jsonl, at its top, from the latest export with bad records. A
//     clean export deletes it, unless it replaces only some directories: then it may be outdated.
package export
