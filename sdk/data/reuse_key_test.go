package data

import (
	"reflect"
	"testing"
)

func TestCachedName_IsTheReleasedOne(t *testing.T) {
	for want, typ := range map[string]reflect.Type{
		"<nil>":         nil,
		"data.NoKey":    reflect.TypeFor[NoKey](),
		"[]*data.Entry": reflect.TypeFor[[]*Entry](),
		"data.Row[int,github.com/fanfold/fanfold/sdk/data.Entry]": reflect.TypeFor[Row[int, Entry]](),
	} {
		if got := cachedName(typ); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestReadsExportedColumns_SparesTheCacheOfOtherRecords(t *testing.T) {
	type Contact struct{ Email string }
	type lead struct{ *Contact }
	for typ, want := range map[reflect.Type]bool{
		reflect.TypeFor[string]():               false,
		reflect.TypeFor[struct{ Contact }]():    false,
		reflect.TypeFor[lead]():                 true,
		reflect.TypeFor[Either[string, lead]](): true,
	} {
		if readsExportedColumns(typ) != want {
			t.Errorf("%v: got %v", typ, !want)
		}
	}
}
