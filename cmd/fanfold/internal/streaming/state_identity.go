package streaming

import (
	"fmt"
	"strconv"
	"strings"
)

// identity returns the text whose hash names the state directory of a command line.
//
// A run can be resumed after an upgrade only while this text stays the same. It looks like Go syntax
// because releases up to 0.8 printed the values with the verb for that. A new field of Spec may add
// to the text only when it is set.
func (c *Config) identity(cwd string, spec Spec) string {
	return fmt.Sprintf("[]interface {}{%q, %t, %q, %s, %q, %s, %s, %d, %d}%s",
		c.Cluster, c.Remote, cwd, stringList(c.Inputs), c.Output, spec.identity(), stringList(c.Files),
		c.SplitBytes, c.SkipLines, c.Encoding)
}

func (s Spec) identity() string {
	fields := []string{
		"Mapper:" + strconv.Quote(s.Mapper),
		"Combiner:" + strconv.Quote(s.Combiner),
		"Reducer:" + strconv.Quote(s.Reducer),
		"Partitions:" + strconv.Itoa(s.Partitions),
		"KeyFields:" + strconv.Itoa(s.KeyFields),
		"Numeric:" + intList(s.Numeric),
		"CombineFiles:" + strconv.FormatBool(s.CombineFiles),
		"Store:" + strconv.Quote(s.Store),
		"Files:" + stringList(s.Files),
		"Variables:" + stringList(s.Variables),
		"Lenient:false",
		"Descending:" + intList(s.Descending),
		"Separator:0x" + strconv.FormatUint(uint64(s.Separator), 16),
		"Timeout:" + strconv.FormatInt(int64(s.Timeout), 10),
		"Env:" + stringList(s.Env),
		"Depth:" + strconv.Itoa(s.Depth),
		"Manifest:" + strconv.FormatBool(s.Manifest),
	}
	return "streaming.Spec{" + strings.Join(fields, ", ") + "}"
}

func stringList(all []string) string { return listOf("[]string", all, strconv.Quote) }

func intList(all []int) string { return listOf("[]int", all, strconv.Itoa) }

func listOf[T any](typ string, all []T, text func(T) string) string {
	if all == nil {
		return typ + "(nil)"
	}
	texts := make([]string, len(all))
	for i, element := range all {
		texts[i] = text(element)
	}
	return typ + "{" + strings.Join(texts, ", ") + "}"
}
