// Package export writes a table's rows as files, and replaces the files of an earlier export with
// them. No store can replace several files at once, so the package also makes an incomplete
// replacement visible to readers. Package data has the tasks that call it.
//
// # Terms
//
//   - A Destination is the directory or bucket that an export writes to. A Layout is a file format,
//     such as CSV, and gives the files their extension.
//   - A part is the file with the rows of one partition of the table, such as part-00007.csv.
//   - An export may divide its rows among Hive-style directories, such as day=2026-01-31/. The
//     columns that name the directories are left out of the files (Columns). Each partition then
//     writes a part into every directory for which it has rows.
//   - The scope of an export is the set of directories whose parts it replaces; parts in other
//     layouts stay. Usually those are the directories for which it has rows. With ReplacedRows of
//     package data, the program states a directory instead, and the export is called stated.
//   - A claim is a file in the destination by which a running export announces itself. An export
//     has its turn while it may change the parts in its scope, and jobs whose scopes overlap have
//     their turns one after another. Another export can take the turn from a job that has ended or,
//     if its cluster cannot be asked, has stopped sending heartbeats. Package claim implements
//     both.
//   - A staged file is a new part under a hidden name. To publish it is to rename it to the part's
//     name. Only a destination that is a path can stage; any URL, including file://, is written in
//     place.
//   - A marker is an empty hidden file which says that the parts with one extension in its
//     directory are being replaced; names.go shows its name. It stops only the readers of those
//     parts. _SUCCESS (SuccessMarker) is not one of these, and says the opposite: that the
//     destination is complete.
//   - The history records which jobs have exported to a destination, so that the retry of an old
//     job does not replace a later export (retry.go). It is kept with the jobs' tables, and not in
//     the destination.
//   - An intent is a hidden file in a bucket, which an attempt keeps while it changes files. One
//     that remains shows that a request may still arrive (late.go).
//   - A notice is a warning that a job reports to its user; see package fieldloss.
//
// # Example
//
// The directory out/ has part-00000.csv to part-00002.csv from yesterday. Today a job exports a
// table of two partitions to it, as CSV.
//
//  1. The job removes _SUCCESS. One task for each partition writes the rows with a RowWriter, under
//     a name from Staged. Yesterday's parts are unchanged, and can still be read.
//  2. The job takes its turn, and Destination.Mark writes the marker. From now on, a job that lists
//     the parts as its input fails in CheckMarkers, rather than read rows of both days.
//  3. Destination.Publish renames each staged file over the old part. Destination.Change checks
//     before and after each rename that the job still has its turn. If only the second check fails,
//     the rename may have damaged a later export, so Change writes the marker again and removes
//     _SUCCESS.
//  4. Destination.Complete verifies that both parts exist with the sizes that were written. It
//     deletes part-00002.csv, which the new table lacks, the staged files that stopped exports have
//     left, and then the marker.
//  5. Destination.Succeed ends the claim and writes _SUCCESS. If another export has left a marker
//     for this layout in another directory of the destination, the job still succeeds, but does not
//     write _SUCCESS.
//
// If the job fails between steps 2 and 4, the marker stays until a retry or a later export has
// completed the directory. In a bucket, nothing is staged: step 1 encodes the rows and discards the
// bytes, and the tasks write their parts in step 3, after the marker. Step 4 then begins with
// Destination.SettleLateRequests, and also compares each part with its Receipt.
//
// # Rarer cases
//
//   - An export that is not stated also removes _SUCCESS at its start, unless its job was retried.
//   - A stated export, and any export into a bucket's directories, reads the table once more to
//     check its rows before it writes. A task sorts its partition by directory, through the
//     temporary directory, and has one output file open at a time.
//   - If the job ahead fails or is canceled, the next begins as soon as that job's attempts have
//     stopped. If the job ahead is in a namespace that the worker's token cannot read, it loses its
//     turn after 10 minutes without a running task.
//   - Without permission to read claims, a stated export fails. Others take no turns, and have a
//     notice if they meet a claim. Without permission to use the history, a stated export fails.
//     Others log a warning, and their retries replace newer parts with a notice.
//   - A retry writes lost staged files again. It fails if a job that was created later has exported
//     to one of its directories. For a stated export, the retry of an ancestor counts too.
//   - An export without a job, or a job with another data store, is not in the history. A retry
//     then fails if the parts are newer than its job. If the destination's clock is off by over a
//     minute, or leaves that in doubt, it replaces them with a notice.
//   - A fork from a step after the turn waits for a turn of its own. An export that takes no turn
//     leaves the staged files of running exports alone.
//   - If another export has a marker in one of the directories, _SUCCESS is left to it, and a
//     notice names the directory unless that is a running job. If the marker is of another layout
//     and not of a running job, only a stated export withholds _SUCCESS, and others write it with a
//     notice.
//   - At the top of a destination, only part-* and data_0.* count as other programs' data files.
//   - Parts under other directory columns fail an export of plain rows, and are a notice for one
//     with keys. An export without directory columns examines only the first 1,000 files for this.
//   - If the rows decide what they replace, a directory of at least 1 KiB that loses over half of
//     its bytes is a notice.
//   - A destination has one _skipped.jsonl, at its top, which describes only the latest export.
package export
