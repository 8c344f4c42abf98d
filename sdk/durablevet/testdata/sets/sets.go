// Package sets has iterators and generic helpers that other packages know only by their facts.
package sets

import (
	"database/sql"
	"iter"
	"slices"
)

type Set[T comparable] map[T]bool

func (s Set[T]) Each(visit func(T)) {
	for item := range s {
		visit(item)
	}
}

func (s Set[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) { s.Each(func(item T) { yield(item) }) }
}

func Arrange(items iter.Seq[string]) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, item := range slices.Sorted(items) {
			yield(item)
		}
	}
}

func Tidy(items iter.Seq[string]) iter.Seq[string] {
	return Filter(Arrange(items), func(item string) bool { return item != "" })
}

func Values[S ~[]V, M ~map[string]V, V any](m M) (values S) {
	for _, v := range m {
		values = append(values, v)
	}
	return values
}

func Filter[T any](items iter.Seq[T], keep func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		for item := range items {
			if keep(item) && !yield(item) {
				return
			}
		}
	}
}

func Guests(db *sql.DB) iter.Seq[string] {
	if db == nil {
		return func(func(string) bool) {}
	}
	return func(yield func(string) bool) {
		var name string
		db.QueryRow("SELECT name FROM guests").Scan(&name)
		yield(name)
	}
}

func NamedGuests(db *sql.DB) iter.Seq[string] {
	return Filter(Guests(db), func(name string) bool { return name != "" })
}

// State returns itself, which must not make its fact endless.
type State func() State

func Idle() State { return Idle }
