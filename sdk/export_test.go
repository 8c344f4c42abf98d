package sdk

import (
	"reflect"
	"strconv"

	"github.com/fanfold/fanfold/sdk/internal/fieldpath"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// SwitchGraph is Switch on a picked field for types that exist only at run time. Each selector picks
// from the result of the one before. Key i runs the task case-i, and other values the task otherwise.
func SwitchGraph(picks []fieldpath.Func, keys []any) ([]byte, error) {
	b := newBuilder("switch", nil, "test")
	on := b.input()
	for _, pick := range picks {
		on = pickField(on, "test", pick)
	}
	var units []definition
	for i := range keys {
		units = append(units, Declare[any, string]("case-"+strconv.Itoa(i)).def)
	}
	keyType := reflect.New(reflect.TypeOf(keys[0])).Interface()
	_, graph, err := b.finish(addSwitch("test", on, b.input(), keyType, keys, units, Declare[any, string]("otherwise").def))
	return graph, err
}

// ForgetWarnings lets the process repeat the warnings that it logs only once.
func ForgetWarnings() { warn.Forget() }
