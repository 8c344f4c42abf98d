package export

import (
	"fmt"
	"math/rand/v2"
	"path"
	"regexp"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
)

// An output directory has these files:
//
//	part-00007.csv             a partition
//	.new-part-00007.csv-4711   its replacement, staged until all partitions are written
//	.new-part-00000.csv-00     the marker: the parts with this extension are being replaced
//	.new-part-00000.csv-01     in a bucket, the list of the directory's parts
//
// The hidden ones look like the temporary files of a killed attempt. Every release therefore skips
// them as input, and one that knows no lists deletes them when it completes an export. The number of
// a staged file begins with the ID of its export's claim; see package claim.

// SuccessMarker is an empty file that marks the output as complete. Hadoop and Spark use the same
// name.
const SuccessMarker = "_SUCCESS"

// SkippedName is the output file that lists bad records. Glob patterns skip it, like _SUCCESS.
const SkippedName = "_skipped.jsonl"

var (
	tempPrefix = regexp.QuoteMeta(mapreduce.TempPrefix)
	partName   = regexp.MustCompile(`^part-\d{5}(\..+)$`)
	ownerID    = regexp.MustCompile(fmt.Sprintf(`\d{%d}`, claim.IDLen))
	// A staged file or a marker has a temporary name of its own while it is written.
	hiddenName = regexp.MustCompile(`^(?:` + tempPrefix + `(?:part-\d{5}|_skipped)(\.[^-]+)|` +
		tempPrefix + tempPrefix + `(?:part-\d{5}|_skipped)(\.[^-]+)-\d+)-\d+$`)
)

// Part returns the name of partition n. An extension includes its dot.
func Part(n int, extension string) string { return fmt.Sprintf("part-%05d%s", n, extension) }

// Marker returns the name of the marker. No random number is printed as 00.
func Marker(extension string) string { return mapreduce.TempPrefix + Part(0, extension) + "-00" }

func isMarker(name string) bool { return path.Base(name) == Marker(HiddenExtension(name)) }

// MarkerOf returns the marker that guards a file, or "" if that is not a part.
func MarkerOf(name string) string {
	dir, extension := SplitPart(name)
	if extension == "" {
		return ""
	}
	return dir + Marker(extension)
}

// ListPrefix begins the name of every list of parts.
const ListPrefix = mapreduce.TempPrefix + "part-00000."

func listName(format string) string { return ListPrefix + format + "-01" }

// IsList reports whether a file is a list of parts.
func IsList(name string) bool {
	extension := HiddenExtension(name)
	return extension != "" && path.Base(name) == listName(extension[1:])
}

// stagedName returns a new hidden name for a file, in the same directory.
func stagedName(part string, owner claim.Owner) string {
	dir, base := path.Split(part)
	return fmt.Sprintf("%s%s%s-%s%d", dir, mapreduce.TempPrefix, base, owner.ID, rand.Uint32())
}

// ownerOf returns the ID in the name of a staged file or of its temporary file, or "". The numbers
// in other hidden names are shorter.
func ownerOf(hidden string) string { return ownerID.FindString(path.Base(hidden)) }

// SplitPart returns the directory, with its final slash, and the extension of a part. The extension
// is empty for any other file.
func SplitPart(name string) (dir, extension string) {
	dir, base := path.Split(name)
	if match := partName.FindStringSubmatch(base); match != nil {
		return dir, match[1]
	}
	return dir, ""
}

// HiddenExtension returns the extension of the part that a staged file, a temporary file or a marker
// belongs to. It is empty for any other file.
func HiddenExtension(name string) string {
	if match := hiddenName.FindStringSubmatch(path.Base(name)); match != nil {
		return match[1] + match[2]
	}
	return ""
}
