package fieldpath

import (
	"reflect"
	"strconv"
	"time"
)

// sample is a recipe for filling a value. The zero sample only allocates pointers.
type sample struct {
	filled      bool // give slices an item, and allocate maps
	flag        bool // the value of every bool
	first, step int  // numbers are first, first+step and so on; strings are empty if first is 0

	count    int // numbers and strings so far
	pointers int // allocated so far
}

// samples vary bools and numbers independently, so that a comparison of fields has both outcomes.
var samples = []sample{
	{filled: true},
	{filled: true, flag: true},
	{filled: true, first: 1<<31 - 1, step: -1},
	{filled: true, flag: true, first: 1, step: 1},
	{filled: true, first: -1, step: -1},
}

// maxAllocations limits the size of a sample of a type whose pointers reach many others.
const maxAllocations = 2_000

// new returns a pointer to a filled value of type t. It allocates pointers up to the given depth.
func (s sample) new(t reflect.Type, depth int) reflect.Value {
	p := reflect.New(t)
	s.fill(p.Elem(), depth)
	return p
}

func (s *sample) fill(v reflect.Value, depth int) {
	switch kind := v.Kind(); {
	case v.Type() == timeType && v.CanSet() && s.first != 0:
		v.Set(reflect.ValueOf(time.Date(2001, time.February, 3+s.next()%100, 0, 0, 0, 0, time.UTC)))
	case kind == reflect.Struct: // also an unexported embedded one, whose fields can be set
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() || v.Type().Field(i).Anonymous {
				s.fill(f, depth)
			}
		}
	case !v.CanSet():
	case kind == reflect.Pointer && depth > 0 && s.pointers < maxAllocations:
		s.pointers++
		v.Set(reflect.New(v.Type().Elem()))
		s.fill(v.Elem(), depth-1)
	case kind == reflect.Slice && s.filled:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case kind == reflect.Map && s.filled:
		v.Set(reflect.MakeMap(v.Type()))
	case kind == reflect.Bool:
		v.SetBool(s.flag)
	case kind == reflect.String && s.first != 0:
		v.SetString(strconv.Itoa(s.next()))
	case v.CanInt():
		v.SetInt(int64(s.next()))
	case v.CanUint():
		v.SetUint(uint64(s.next()))
	case v.CanFloat():
		v.SetFloat(float64(s.next()))
	}
}

func (s *sample) next() int {
	s.count++
	return s.first + (s.count-1)*s.step
}

var timeType = reflect.TypeFor[time.Time]()
