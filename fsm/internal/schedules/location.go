package schedules

import (
	"reflect"
	"time"
)

// loadLocation decodes the rules of a time zone, so that no answer depends on when that happened.
//
// Package time caches the period that contains the present. In the year of a zone's last change of
// rules, that period begins before the change, so that a node which replays its log then would compute
// other runs than its peers did. No API turns the cache off. A test fails if its field is renamed.
func loadLocation(name string, rules []byte) (*time.Location, error) {
	loc, err := time.LoadLocationFromTZData(name, rules)
	if err != nil {
		return nil, err
	}
	if cache := reflect.ValueOf(loc).Elem().FieldByName("cacheZone"); cache.IsValid() {
		reflect.NewAt(cache.Type(), cache.Addr().UnsafePointer()).Elem().SetZero()
	}
	return loc, nil
}
