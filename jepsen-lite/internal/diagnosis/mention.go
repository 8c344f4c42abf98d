package diagnosis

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
// the faults of the wrong job would mislead. So each mention has a rank, and only those of the highest
// rank count. The output repeats the words that it has taken for a job, and unless it is sure, adds
// the faults of all jobs.

const (
	// maxSharers is how many jobs of one workflow may have a value that still identifies them. It
	// allows for duplicates, which are a common bug.
	maxSharers = 3
	// maxWords is the length of the longest value that is recognized.
	maxWords = 6
)

// rank says how likely some words are to name a job.
type rank int

const (
	guess   rank = iota // a number after any noun, or an ordinary word that an input has
	likely              // a number after a noun such as "order", or a value that many jobs share
	certain             // an ID, a key, or a value that identifies a job
)

// mention is a place in a text that names jobs.
type mention struct {
	at          int
	words, line string
	noun        string // before a number, normalized
	jobs        []fsm.JobID
	rank        rank
}

// holder is a job that has a value in its key or input.
type holder struct {
	job      fsm.JobID
	workflow string
	field    string // the value's name there, normalized; "" if it has none
}

// index finds jobs by the values in their keys and inputs.
type index struct {
	jobs     []Job
	holders  map[string][]holder
	fields   map[string]bool // of inputs, with numbers as their values
	prefixes map[string]bool // of keys such as order/205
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
	x.prefixes = map[string]bool{}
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
		x.prefixes[h.field] = true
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

// passing matches a line of a verbose check that reports a correct job.
var (
	passing = regexp.MustCompile(`(?i)^\W*(?:ok|pass(?:ed)?)\b|\b(?:ok|pass(?:ed)?|correct|fine)\W*$`)
	denial  = regexp.MustCompile(`(?i)\b(?:not|never|want|expected|but|should)\b`)
)

// mentions returns the places in a check's output that name jobs, in their order.
func (x *index) mentions(text string) (all []mention) {
	known := byID(x.jobs)
	best := guess
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if passing.MatchString(line) && !denial.MatchString(line) {
			continue
		}
		found := slices.Concat(idMentions(known, line), x.stringMentions(line), x.numberMentions(line))
		slices.SortStableFunc(found, func(a, b mention) int { return cmp.Compare(a.at, b.at) })
		for _, m := range found {
			m.line = line
			best = max(best, m.rank)
			all = append(all, m)
		}
	}
	return slices.DeleteFunc(all, func(m mention) bool { return m.rank < best })
}

// areSure reports whether mentions can stand alone. With several nouns, or with most of the jobs,
// some of them are probably not the wrong jobs.
func areSure(mentions []mention, jobs int) bool {
	const few = 20
	named := map[fsm.JobID]bool{}
	for _, m := range mentions {
		if m.rank == guess || m.noun != mentions[0].noun {
			return false
		}
		named[m.jobs[0]] = true
	}
	return len(named) <= max(few, jobs/2)
}

var jobID = regexp.MustCompile(`[0-7][0-9A-HJKMNP-TV-Z]{25}`)

func byID(jobs []Job) map[string]fsm.JobID {
	known := map[string]fsm.JobID{}
	for _, j := range jobs {
		known[j.ID.String()] = j.ID
	}
	return known
}

func idMentions(known map[string]fsm.JobID, text string) (all []mention) {
	for _, span := range jobID.FindAllStringIndex(text, -1) {
		if id, ok := known[text[span[0]:span[1]]]; ok {
			all = append(all, mention{at: span[0], words: "job " + id.String(), jobs: []fsm.JobID{id}, rank: certain})
		}
	}
	return all
}

var ordinaryWord = regexp.MustCompile(`^\p{Ll}+$`)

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
				m := mention{at: spans[i][0], words: line[spans[i][0]:spans[i+n-1][1]], jobs: jobs, rank: certain}
				if ordinaryWord.MatchString(value) {
					m.rank = guess
				}
				all = append(all, m)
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

// subjects are nouns that usually come before the number of a job's subject.
var subjects = strings.Fields(`account booking customer id invoice item job member message order payment record request
	subscription ticket user`)

// numberMentions finds the numbers of a line that some job has. Of mere guesses, it takes only those
// after the first noun, since a line tends to start with its subject.
func (x *index) numberMentions(line string) (all []mention) {
	for _, n := range labeledNumbers(line) {
		noun := normalize(n.noun)
		m := mention{at: n.at, noun: noun, jobs: x.find(noun, n.value)}
		m.words = strings.TrimSpace(strings.TrimSuffix(n.noun, "s") + " " + n.value)
		switch {
		case len(m.jobs) == 0:
			continue
		case x.fields[noun] && len(m.jobs) <= maxSharers:
			m.rank = certain
		case x.fields[noun] || x.prefixes[noun] || slices.Contains(subjects, noun):
			m.rank = likely
		case len(all) > 0 && all[0].noun != noun:
			continue
		}
		all = append(all, m)
	}
	// In "order 205: amount 14", the amount belongs to that order, although another may have it too.
	isSubject := func(m mention) bool { return slices.Contains(subjects, m.noun) }
	if slices.ContainsFunc(all, func(m mention) bool { return isSubject(m) && m.rank == certain }) {
		return slices.DeleteFunc(all, func(m mention) bool { return !isSubject(m) })
	}
	return all
}

var (
	// counted matches what follows a number that is a count or a measure.
	counted = regexp.MustCompile(`^(?:%| [!=<>]=? | (?:times|of \d|out of|ms\b|seconds))`)
	// listed matches what separates the numbers of a list.
	listed = regexp.MustCompile(`^(?:,? and |, ?| )$`)
	// attached matches what separates a noun from its number, as in `order #5` or `"orders": [5`.
	attached   = regexp.MustCompile(`^["']? ?[:=]? ?[#\[({"']{0,2}$`)
	sourceLine = regexp.MustCompile(`\.(?:go|py|rb|[cm]?[jt]s|cs|sh):\d`)
	encoding   = regexp.MustCompile(`(?i)^(?:utf|sha|base|u?int|float|http)-?\d+$`)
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
			accepted = !sourceLine.MatchString(text) && !encoding.MatchString(text)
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
			// So is that of "orders=40".
			isCount := (introduced && startsWithWord(rest)) || (separator == "=" && strings.HasSuffix(previous, "s"))
			accepted = isNoun && attached.MatchString(separator) && !isCount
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
var fillers = strings.Fields(`a actual after all an and are at attempt be but by code count duplicates error errors exit
	expect fail failures first found from got had has have in is last least line more most not of only or port run saw
	sent status than the to total want was were with`)

// figure matches a number, a decimal or a time of day.
var figure = regexp.MustCompile(`^[\d.:]+$`)

// isFiller reports whether a word can be neither a name nor the noun before a number.
func isFiller(text string) bool {
	return figure.MatchString(text) || slices.Contains(fillers, strings.ToLower(text))
}

// isParticiple matches words such as "checked" and "expected".
func isParticiple(text string) bool { return len(text) > 4 && strings.HasSuffix(text, "ed") }
