package glob

import (
	"iter"
	"slices"
	"strings"
)

// Bucket is a flat store of objects of type E, in which a slash separates directories.
type Bucket[E any] struct {
	// List yields the objects whose keys have a prefix, sorted by key.
	List func(prefix string) iter.Seq2[E, error]
	Stat func(E) (key string, size int64)
}

// Find returns the objects that match a pattern, sorted by key.
func (b Bucket[E]) Find(pattern string) ([]E, error) {
	for root, rest := "", pattern; ; {
		element, after, isDir := strings.Cut(rest, "/")
		switch {
		case rest == "":
			found, _, err := b.match(root, "", "")
			return found, err
		case isPattern(element):
			found, literal, err := b.match(root, rest, root+rest[:len(rest)-len(after)])
			if err != nil || !literal {
				return found, err
			}
		}
		if !isDir {
			return b.named(pattern)
		}
		root, rest = root+element+"/", after
	}
}

// named returns the object with the given key, or else the objects below that key. An empty object
// that has others below it is ignored, because some tools mark directories that way.
func (b Bucket[E]) named(name string) (exact []E, _ error) {
	for e, err := range b.List(name) {
		if err != nil {
			return nil, err
		}
		if key, size := b.Stat(e); key == name && size > 0 {
			return []E{e}, nil
		} else if key == name {
			exact = []E{e}
		}
		break
	}
	below, _, err := b.match(name+"/", "", "")
	if err != nil || len(below) > 0 {
		return below, err
	}
	return exact, nil
}

// match lists the objects below root that match a pattern. It stops and sets isLiteral if it finds
// a file or directory named literal, which saves a separate request for that name.
func (b Bucket[E]) match(root, pattern, literal string) (found []E, isLiteral bool, _ error) {
	alternatives, err := expand(pattern)
	if err != nil {
		return nil, false, err
	}
	found, isLiteral, err = b.matchAny(root, pattern, literal, alternatives)
	if err == nil && !isLiteral && len(found) == 0 && alternatives[0] != pattern { // the braces may be part of a name
		return b.matchAny(root, pattern, "", []string{pattern})
	}
	return found, isLiteral, err
}

// matchAny is match for the given alternatives of the pattern, in which braces are text.
func (b Bucket[E]) matchAny(root, pattern, literal string, alternatives []string) (found []E, isLiteral bool, _ error) {
	byPrefix := map[string][][]string{}
	var prefixes []string
	if literal != "" {
		prefixes = append(prefixes, literal)
	}
	for _, alternative := range alternatives {
		if alternative == "" && pattern != "" {
			continue
		}
		prefix := root + literalPrefix(alternative)
		prefixes, byPrefix[prefix] = append(prefixes, prefix), append(byPrefix[prefix], elementsOf(alternative))
	}
	slices.Sort(prefixes)
	for prefixes = slices.Compact(prefixes); len(prefixes) > 0; {
		prefix := prefixes[0]
		var patterns [][]string
		for ; len(prefixes) > 0 && strings.HasPrefix(prefixes[0], prefix); prefixes = prefixes[1:] {
			patterns = append(patterns, byPrefix[prefixes[0]]...)
		}
		for e, err := range b.List(prefix) {
			if err != nil {
				return nil, false, err
			}
			key, _ := b.Stat(e)
			if literal != "" && (key == literal || strings.HasPrefix(key, strings.TrimSuffix(literal, "/")+"/")) {
				return nil, true, nil
			}
			matches := func(pattern []string) bool { return matchPath(pattern, key[len(root):]) }
			// A key that ends in a slash marks a directory.
			if strings.HasPrefix(key, root) && !strings.HasSuffix(key, "/") && slices.ContainsFunc(patterns, matches) {
				found = append(found, e)
			}
		}
	}
	return found, false, nil
}
