package data

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// These texts are stored, or hashed into the names of cached results. If one changed, an upgrade would
// lose the caches, and workers of two releases would disagree about a file. They look like Go syntax
// because releases up to 0.8 printed the values with the verb for that. A new option may add to a text
// only when it is set.

// scanIdentity encodes the options for the results of a scan task.
func scanIdentity(o format.Options) string {
	return optionsIdentity(o, ", StrictHeader:"+strconv.FormatBool(o.StrictHeader))
}

// reuseIdentity encodes the options for the key of a cached result. Release 0.4 lacked StrictHeader,
// and what it cached is still valid.
func reuseIdentity(o format.Options) string {
	if o.StrictHeader {
		return scanIdentity(o)
	}
	return optionsIdentity(o, "")
}

// optionsIdentity encodes the options of release 0.4, followed by later ones.
func optionsIdentity(o format.Options, later string) string {
	fields := []string{
		"Encoding:" + strconv.Quote(o.Encoding),
		"SkipLines:" + strconv.Itoa(o.SkipLines),
		"TimeLayouts:" + listIdentity(o.TimeLayouts),
		"Delimiter:" + strconv.Itoa(int(o.Delimiter)),
		"NoHeader:" + strconv.FormatBool(o.NoHeader),
		"Columns:" + listIdentity(o.Columns),
		"Null:" + listIdentity(o.Null),
		"DecimalComma:" + strconv.FormatBool(o.DecimalComma),
		"NoQuotes:" + strconv.FormatBool(o.NoQuotes),
		"StrictQuotes:" + strconv.FormatBool(o.StrictQuotes),
		"SkipBlankRows:" + strconv.FormatBool(o.SkipBlankRows),
		"KeepBlankRows:" + strconv.FormatBool(o.KeepBlankRows),
	}
	return "format.Options{" + strings.Join(fields, ", ") + later + "}"
}

func listIdentity(all []string) string {
	if all == nil {
		return "[]string(nil)"
	}
	quoted := make([]string, len(all))
	for i, s := range all {
		quoted[i] = strconv.Quote(s)
	}
	return "[]string{" + strings.Join(quoted, ", ") + "}"
}

// countersIdentity encodes a table's own counters.
func countersIdentity(counters map[string]int64) string {
	if counters == nil {
		return "map[string]int64(nil)"
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(counters)) {
		pairs = append(pairs, strconv.Quote(name)+":"+strconv.FormatInt(counters[name], 10))
	}
	return "map[string]int64{" + strings.Join(pairs, ", ") + "}"
}
