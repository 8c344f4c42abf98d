package story

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
)

// A check's output is free text, in which most numbers are not jobs. If the inputs are 1 to 250,
// every number in "3 of 250 orders are wrong: order 205 has balance 90" is some job's input. Telling
// the faults of the wrong job would mislead, so a number counts only after a noun, and in each line
// only after one noun. The output repeats the words that it has taken for a job.

const (
	// maxSharers is how many jobs of one workflow may have a value that still identifies them. It
	// allows for duplicates, which are a common bug.
	maxSharers = 3
	// maxWords is the length of the longest value that is recognized.
	maxWords = 6
)

// mention is a place in a text that names jobs.
type mention struct {
	at    int
	words string
	jobs  []fsm.JobID
	weak  bool // a number whose noun is no field of an input
}

// holder is a job that has a value in its key or input.
type holder struct {
	job      fsm.JobID
	workflow string
	field    string // the value's name there, normalized; "" if it has none
}

// index finds jobs by the values in their keys and inputs.
type index struct {
	jobs    []Job
	holders map[string][]holder
	fields  map[string]bool // of inputs, with numbers as their values
}

var (
	// word keeps times, decimals, paths, addresses and UUIDs whole.
	word = regexp.MustCompile(`[\pL\pN_]+(?:[-./:@+][\pL\pN_]+)*`)
	// numbered matches a name with a number, such as order-205 or charge/205.
	numbered = regexp.MustCompile(`^(?:.*[-./:])?(\pL+)[-./:_#]?(\d+)$`)
	number   = regexp.MustCompile(`^\d+$`)
)

func newIndex(jobs []Job) *index {
	x := &index{jobs: jobs, holders: map[string][]holder{}, fields: map[string]bool{}}
	for _, j := range jobs {
		x.add(j, "", j.Key)
		eachValue(j.Input, func(field, value string) { x.add(j, field, value) })
	}
	return x
}

func (x *index) add(j Job, field, value string) {
	words := word.FindAllString(value, maxWords+1)
	if len(words) == 0 || len(words) > maxWords {
		return
	}
	value = strings.Join(words, " ")
	h := holder{job: j.ID, workflow: j.Workflow, field: normalize(field)}
	x.holders[value] = append(x.holders[value], h)
	parts := numbered.FindStringSubmatch(value)
	if parts != nil {
		h.field = normalize(parts[1])
		x.holders[parts[2]] = append(x.holders[parts[2]], h)
	}
	if field != "" && number.MatchString(value) {
		x.fields[h.field] = true
	}
}

// eachValue visits the strings and numbers of a JSON document, up to its first error.
func eachValue(doc string, visit func(field, value string)) {
	type level struct {
		object, expectsName bool
		field               string
	}
	decoder := json.NewDecoder(strings.NewReader(doc))
	decoder.UseNumber()
	levels := []level{{}}
	for {
		token, err := decoder.Token()
		if err != nil {
			return
		}
		if token == json.Delim('}') || token == json.Delim(']') {
			levels = levels[:len(levels)-1]
			continue
		}
		here := &levels[len(levels)-1]
		if here.expectsName {
			here.field, _ = token.(string)
			here.expectsName = false
			continue
		}
		here.expectsName = here.object
		switch t := token.(type) {
		case json.Delim:
			levels = append(levels, level{object: t == '{', expectsName: t == '{', field: here.field})
		case json.Number:
			visit(here.field, t.String())
		case string:
			visit(here.field, t)
		}
	}
}

// normalize makes "orders", "OrderID" and "order_id" equal.
func normalize(name string) string {
	name = strings.TrimSuffix(strings.ToLower(name), "s")
	for _, suffix := range []string{"id", "number"} {
		name = cmp.Or(strings.TrimRight(strings.TrimSuffix(name, suffix), "_-"), name)
	}
	return name
}

// find returns the jobs that a value identifies. Those that have it in the named field take
// precedence, however many they are.
func (x *index) find(field, value string) []fsm.JobID {
	type place struct{ workflow, field string }
	var named, rare []fsm.JobID
	sharers := map[place][]fsm.JobID{}
	for _, h := range x.holders[value] {
		at := place{h.workflow, h.field}
		if len(sharers[at]) <= maxSharers && !slices.Contains(sharers[at], h.job) {
			sharers[at] = append(sharers[at], h.job)
		}
		if field != "" && h.field == field {
			named = append(named, h.job)
		}
	}
	for _, h := range x.holders[value] {
		// A job with a bare number or an ID as its input may be another part of the named thing.
		fits := len(named) == 0 || h.field == "" || h.field == "id"
		if fits && len(sharers[place{h.workflow, h.field}]) <= maxSharers {
			rare = append(rare, h.job)
		}
	}
	all := slices.Concat(named, rare)
	slices.SortFunc(all, func(a, b fsm.JobID) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(all)
}

// mentions returns the places in a check's output that name jobs, in their order.
func (x *index) mentions(text string) []mention {
	all := idMentions(x.jobs, text)
	offset := 0
	for line := range strings.Lines(text) {
		found := x.stringMentions(line)
		if len(found) == 0 && !jobID.MatchString(line) {
			found = x.numberMentions(line)
		}
		for _, m := range found {
			m.at += offset
			all = append(all, m)
		}
		offset += len(line)
	}
	if slices.ContainsFunc(all, func(m mention) bool { return !m.weak }) {
		all = slices.DeleteFunc(all, func(m mention) bool { return m.weak })
	}
	slices.SortStableFunc(all, func(a, b mention) int { return cmp.Compare(a.at, b.at) })
	return all
}

var jobID = regexp.MustCompile(`[0-7][0-9A-HJKMNP-TV-Z]{25}`)

func idMentions(jobs []Job, text string) (all []mention) {
	known := map[string]fsm.JobID{}
	for _, j := range jobs {
		known[j.ID.String()] = j.ID
	}
	for _, span := range jobID.FindAllStringIndex(text, -1) {
		if id, ok := known[text[span[0]:span[1]]]; ok {
			all = append(all, mention{at: span[0], words: "job " + id.String(), jobs: []fsm.JobID{id}})
		}
	}
	return all
}

// stringMentions finds the keys and the strings of inputs that a line has as whole words.
func (x *index) stringMentions(line string) (all []mention) {
	spans := word.FindAllStringIndex(line, -1)
	words := word.FindAllString(line, -1)
	for i := 0; i < len(words); i++ {
		field := ""
		if i > 0 {
			field = normalize(words[i-1])
		}
		for n := min(maxWords, len(words)-i); n > 0; n-- {
			value := strings.Join(words[i:i+n], " ")
			if isFiller(value) {
				continue
			}
			if jobs := x.find(field, value); len(jobs) > 0 {
				all = append(all, mention{at: spans[i][0], words: line[spans[i][0]:spans[i+n-1][1]], jobs: jobs})
				i += n - 1
				break
			}
		}
	}
	return all
}

// labeled is a number with the noun before it, which is "" at the start of a line.
type labeled struct {
	at          int
	noun, value string
}

// numberMentions finds the numbers after one noun of a line: the first that is a field of an input,
// or else the first of all.
func (x *index) numberMentions(line string) (all []mention) {
	numbers := labeledNumbers(line)
	numbers = slices.DeleteFunc(numbers, func(n labeled) bool { return len(x.find(normalize(n.noun), n.value)) == 0 })
	if len(numbers) == 0 {
		return nil
	}
	first := max(0, slices.IndexFunc(numbers, func(n labeled) bool { return x.fields[normalize(n.noun)] }))
	field := normalize(numbers[first].noun)
	for _, n := range numbers {
		if normalize(n.noun) == field {
			words := strings.TrimSpace(n.noun + " " + n.value)
			all = append(all, mention{at: n.at, words: words, jobs: x.find(field, n.value), weak: !x.fields[field]})
		}
	}
	return all
}

var (
	// counted matches what follows a number that is a count or a measure.
	counted = regexp.MustCompile(`^(?:%| (?:times|of \d|out of|ms\b|seconds))`)
	// listed matches what separates the numbers of a list.
	listed = regexp.MustCompile(`^(?:,? and |, ?| )$`)
	// attached matches what separates a noun from its number, as in `order #5` or `"orders": [5`.
	attached   = regexp.MustCompile(`^["']? ?[:=]? ?[#\[({"']{0,2}$`)
	sourceLine = regexp.MustCompile(`\.(?:go|py|rb|[cm]?[jt]s|cs|sh):\d`)
	// heading matches what follows a number that starts a line and names its subject.
	heading = regexp.MustCompile(`^(?::|\s*$|\t)`)
)

func labeledNumbers(line string) (all []labeled) {
	var previous string // word
	end := 0            // of the previous word
	listEnd := -1       // of the latest number that was accepted
	for _, span := range word.FindAllStringIndex(line, -1) {
		text := line[span[0]:span[1]]
		rest := line[span[1]:]
		n := labeled{at: span[0], value: text}
		accepted := false
		switch parts := numbered.FindStringSubmatch(text); {
		case parts != nil:
			n.noun = parts[1]
			n.value = parts[2]
			accepted = !sourceLine.MatchString(text)
		case !number.MatchString(text) || counted.MatchString(rest):
		case listEnd >= 0 && listed.MatchString(line[listEnd:span[0]]):
			n.noun = all[len(all)-1].noun
			// In "order 5, 2 mails", the second number is a count.
			accepted = strings.HasSuffix(n.noun, "s") || !startsWithWord(rest)
		case previous == "":
			accepted = heading.MatchString(rest)
		default:
			n.noun = previous
			separator := line[end:span[0]]
			// In "wrong: 3 orders", the number is a count. In "charged twice: 3, 7", it is not.
			introduced := strings.Contains(separator, ":")
			isNoun := !isFiller(previous) && (introduced || !isParticiple(previous))
			accepted = isNoun && attached.MatchString(separator) && !(introduced && startsWithWord(rest))
		}
		if accepted {
			all = append(all, n)
			listEnd = span[1]
		}
		previous = text
		end = span[1]
	}
	return all
}

var leadingWord = regexp.MustCompile(`^ \pL+`)

func startsWithWord(text string) bool {
	found := leadingWord.FindString(text)
	return found != "" && found != " and"
}

// fillers are the words after which a number is a count or an amount.
var fillers = strings.Fields(`a after all an and are at be but by code count error errors exit expect fail first found
	from got had has have in is last least line more most not of only or port saw sent status than the to total
	want was were with`)

// figure matches a number, a decimal or a time of day.
var figure = regexp.MustCompile(`^[\d.:]+$`)

// isFiller reports whether a word can be neither a name nor the noun before a number.
func isFiller(text string) bool {
	return figure.MatchString(text) || slices.Contains(fillers, strings.ToLower(text))
}

// isParticiple matches words such as "checked" and "expected".
func isParticiple(text string) bool { return len(text) > 4 && strings.HasSuffix(text, "ed") }
