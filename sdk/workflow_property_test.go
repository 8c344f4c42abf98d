package sdk_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/fieldpath"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// metal is an enum that is encoded as text.
type metal int

var metals = []string{"lead", "silver", "gold"}

func (m metal) MarshalText() ([]byte, error) { return []byte(metals[uint(m)%3]), nil }

func (m *metal) UnmarshalText(text []byte) error {
	*m = metal(slices.Index(metals, string(text)))
	if *m < 0 {
		return fmt.Errorf("no metal %q", text)
	}
	return nil
}

// leaves has three values of each type that a Switch may test. The first two become its cases.
var leaves = [][]any{
	{false, true, true}, {0, -7, 1 << 40}, {uint8(0), uint8(255), uint8(1)}, {int16(3), int16(0), int16(-1)},
	{"", "é\"<", "null"}, {"true", "0", ""}, {metal(0), metal(2), metal(1)},
}

// typeMaker creates struct types whose names collide in every way that encoding/json resolves.
type typeMaker struct{ *rand.Rand }

func (m typeMaker) one(of ...string) string { return of[m.IntN(len(of))] }

func (m typeMaker) structType(depth int) reflect.Type {
	var fields []reflect.StructField
	for _, i := range m.Perm(5)[:1+m.IntN(4)] {
		f := reflect.StructField{Name: []string{"Ok", "OK", "Kind", "Ks", "X"}[i], Type: reflect.TypeOf(leaves[m.IntN(len(leaves))][0])}
		if depth > 0 && m.IntN(2) == 0 {
			f.Type, f.Anonymous = m.structType(depth-1), m.IntN(3) == 0
		}
		if !f.Anonymous && m.IntN(4) == 0 {
			f.Type = reflect.PointerTo(f.Type)
		}
		tag := m.one("", "", "", "ok", "Ok", "kind", "a/b~", "0", "bad'name", "-") + m.one("", "", ",omitempty", ",omitzero", ",string", ",omitempty,string")
		f.Tag = reflect.StructTag(`json:"` + tag + `"`)
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

func leafValues(t reflect.Type) (values []any) {
	for _, all := range leaves {
		if reflect.TypeOf(all[0]) == t {
			values = append(values, all...)
		}
	}
	return values
}

func (m typeMaker) fill(v reflect.Value) {
	switch {
	case m.IntN(5) == 0:
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		m.fill(v.Elem())
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			m.fill(field)
		}
	default:
		values := leafValues(v.Type())
		v.Set(reflect.ValueOf(values[m.IntN(len(values))]))
	}
}

// document returns JSON for a type as another program might write it: the members of one or two
// values, of which some are missing, null, renamed or of another type.
func (m typeMaker) document(t reflect.Type) []byte {
	var members []string
	for range 1 + m.IntN(2) {
		v := reflect.New(t)
		m.fill(v.Elem())
		doc, _ := json.Marshal(v.Interface())
		members = append(members, m.mangle(doc)...)
	}
	return []byte("{" + strings.Join(members, " , ") + "}")
}

func (m typeMaker) mangle(object []byte) (members []string) {
	d := json.NewDecoder(bytes.NewReader(object))
	_, _ = d.Token()
	for d.More() {
		token, _ := d.Token()
		var value json.RawMessage
		_ = d.Decode(&value)
		name := token.(string)
		name = m.one(name, name, name, name, strings.ToUpper(name), strings.ToLower(name), strings.Replace(name, "K", `\u212a`, 1))
		switch n := m.IntN(30); {
		case n < 3:
			continue
		case n < 6:
			value = []byte("null")
		case n == 6:
			value = []byte(m.one(`-0`, `1.0`, `"007"`, `"null"`, `256`, `[]`, `{ }`, `true`, `"\u0074rue"`))
		case value[0] == '{':
			value = []byte("{" + strings.Join(m.mangle(value), ",") + "}")
		}
		members = append(members, fmt.Sprintf(`"%s": %s`, name, value))
	}
	return members
}

// fieldAt returns the nested field with the given indexes. It is invalid behind a nil pointer.
func fieldAt(v reflect.Value, path []int) reflect.Value {
	for _, i := range path {
		if v = reflect.Indirect(v); !v.IsValid() {
			return v
		}
		v = v.Field(i)
	}
	return reflect.Indirect(v)
}

// trial is a Switch on a random field of a random type.
type trial struct {
	owner reflect.Type
	path  []int
	keys  []any
	graph []byte
}

func (m typeMaker) trial(t *testing.T) (tr trial, ok bool) {
	tr.owner = m.structType(2)
	var picks []fieldpath.Func
	field, owner, from := tr.owner, tr.owner, 0
	for field.Kind() == reflect.Struct {
		f := field.Field(m.IntN(field.NumField()))
		tr.path, field = append(tr.path, f.Index[0]), f.Type
		if field.Kind() == reflect.Pointer {
			field = field.Elem()
		}
		if field.Kind() != reflect.Struct || (!f.Anonymous && m.IntN(2) == 0) { // otherwise one Pick goes deeper
			part := slices.Clone(tr.path[from:])
			picks = append(picks, fieldpath.Func{Owner: owner, Call: func(v any) any { return fieldAt(reflect.ValueOf(v), part).Addr().Interface() }})
			owner, from = field, len(tr.path)
		}
	}
	tr.keys = leafValues(field)[:2]
	var err error
	if tr.graph, err = sdk.SwitchGraph(picks, tr.keys); err != nil && tr.isEncoded() {
		t.Fatalf("%v, field %v: %v", tr.owner, tr.path, err)
	}
	return tr, err == nil
}

// isEncoded reports whether the tested field survives a round trip through JSON.
func (tr trial) isEncoded() bool {
	root := reflect.New(tr.owner)
	for i := range tr.path {
		if f := fieldAt(root, tr.path[:i]).Field(tr.path[i]); f.Kind() == reflect.Pointer {
			f.Set(reflect.New(f.Type().Elem()))
		}
	}
	var choices string
	for _, key := range tr.keys {
		fieldAt(root, tr.path).Set(reflect.ValueOf(key))
		doc, _ := json.Marshal(root.Interface())
		choices += tr.goChoice(doc)
	}
	return choices == "case-0case-1"
}

// goChoice is the oracle: a Go switch on the decoded value. It is "" if doc cannot be decoded.
func (tr trial) goChoice(doc []byte) string {
	v := reflect.New(tr.owner)
	if json.Unmarshal(doc, v.Interface()) != nil {
		return ""
	}
	value := reflect.Zero(reflect.TypeOf(tr.keys[0])).Interface()
	if f := fieldAt(v, tr.path); f.IsValid() {
		value = f.Interface()
	}
	switch value {
	case tr.keys[0]:
		return "case-0"
	case tr.keys[1]:
		return "case-1"
	}
	return "otherwise"
}

// indexedInput resolves a job's input through an index, as the cluster does for large values.
type indexedInput struct {
	dag.Resolver
	doc   dag.Bytes
	index *dag.Index
}

func (r indexedInput) IsList(*dag.Expr) bool { return false }

func (r indexedInput) Indexed(_ *dag.Expr, _ dag.Document, use func(*dag.Index)) {
	if r.index != nil {
		use(r.index)
	}
}

func (r indexedInput) Document(e *dag.Expr) (dag.Document, error) {
	if e.Op == dag.OpConst {
		return dag.Bytes(e.Value), nil
	}
	return r.doc, nil
}

func graphChoice(g *dag.Graph, r dag.Resolver) (taken string, err error) {
	for _, s := range g.Steps {
		holds, err := s.When[0].Holds(r)
		if err != nil {
			return "", err
		}
		if holds {
			taken += s.Task
		}
	}
	return taken, nil
}

// TestSwitch_TakesTheBranchThatGoTakes evaluates the conditions on many documents, and runs a job for
// one document of each type.
func TestSwitch_TakesTheBranchThatGoTakes(t *testing.T) {
	types := 120
	if testrun.Nightly() && !testing.Short() {
		types = 600
	}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		var tasks []sdk.Registrable
		for _, name := range []string{"case-0", "case-1", "otherwise"} {
			tasks = append(tasks, sdk.NewTask(name, func(context.Context, any) (string, error) { return name, nil }))
		}
		c.StartWorker(sdk.WorkerConfig{}, tasks...)
		seen := map[string]int{}
		for seed := range uint64(types) {
			m := typeMaker{rand.New(rand.NewPCG(seed, 1))}
			tr, ok := m.trial(t)
			if !ok {
				continue
			}
			g, err := dag.Decode(tr.graph)
			if err != nil {
				t.Fatal(err)
			}
			var input []byte
			for range 30 {
				doc := m.document(tr.owner)
				want := tr.goChoice(doc)
				seen[want]++
				scanned, scanErr := graphChoice(g, indexedInput{doc: doc})
				indexed, indexErr := graphChoice(g, indexedInput{doc: doc, index: new(dag.Index)})
				if (want != "" && scanned != want) || indexed != scanned || fmt.Sprint(scanErr) != fmt.Sprint(indexErr) {
					t.Fatalf("seed %d: Go takes %q, the graph %q (%v), with an index %q (%v)\ntype %v\nfield %v, keys %v\nvalue %s",
						seed, want, scanned, scanErr, indexed, indexErr, tr.owner, tr.path, tr.keys, doc)
				}
				if want != "" {
					input = doc
				}
			}
			if input == nil {
				continue
			}
			id, _, err := c.Client().SubmitRaw(t.Context(), sdk.RawJob{Graph: tr.graph, Input: input})
			if err != nil {
				t.Fatal(err)
			}
			if got, err := c.Client().AwaitRaw(t.Context(), id); string(got) != `"`+tr.goChoice(input)+`"` {
				t.Fatalf("seed %d: Go takes %s, the cluster %s (%v)\ntype %v\nvalue %s", seed, tr.goChoice(input), got, err, tr.owner, input)
			}
		}
		if min(seen["case-0"], seen["case-1"], seen["otherwise"]) < types {
			t.Errorf("some branches were hardly taken: %v", seen)
		}
	})
}
