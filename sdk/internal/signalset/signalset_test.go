package signalset

import (
	"reflect"
	"strconv"
	"testing"
)

func TestSet_ANameWithTwoTypesHasNoExample(t *testing.T) {
	var s Set
	s.Add("a", reflect.TypeFor[bool]())
	s.Add("a", reflect.TypeFor[bool]())
	s.Add("b", reflect.TypeFor[int]())
	if got := s.JSON(); got != `{"a":false,"b":0}` {
		t.Error(got)
	}
	s.Add("b", reflect.TypeFor[string]())
	if got := s.JSON(); got != `{"a":false,"b":null}` {
		t.Error(got)
	}
}

func TestSet_FitIntoAHello(t *testing.T) {
	var s Set
	for i := range 20_000 {
		s.Add(strconv.Itoa(i), reflect.TypeFor[int]())
	}
	if n := len(s.JSON()); n < maxBytes || n > 64<<10 {
		t.Errorf("%d bytes", n)
	}
}
