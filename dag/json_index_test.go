package dag_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// metered is a job's input that counts the bytes read from it.
type metered struct {
	dag.Bytes
	read  *int
	index *dag.Index // nil: Indexed declines
}

func (m metered) ReadAt(p []byte, off int64) (int, error) {
	*m.read += len(p)
	return m.Bytes.ReadAt(p, off)
}

func (m metered) Document(e *dag.Expr) (dag.Document, error) {
	if e.Op == dag.OpConst {
		return dag.Bytes(e.Value), nil
	}
	return m, nil
}

func (metered) Elements(*dag.Expr) (dag.Elements, error) { return nil, dag.ErrNotList }

func (metered) IsList(*dag.Expr) bool { return false }

func (m metered) Indexed(_ *dag.Expr, _ dag.Document, use func(*dag.Index)) {
	if m.index != nil {
		use(m.index)
	}
}

// evaluate returns everything that the state machine can observe of an expression.
func evaluate(e dag.Expr, r dag.Resolver) string {
	var b bytes.Buffer
	fmt.Fprintln(&b, dag.Render(&b, &e, r))
	n, read, err := dag.Counts{}.Count(&e, r)
	fmt.Fprintln(&b, n, read, err)
	l, err := dag.NewList(&e, r)
	for at, more := dag.Cursor(nil), true; more && err == nil; {
		var item []byte
		item, at, more, err = l.Next(at)
		fmt.Fprintln(&b, string(item), at, l.Taken())
	}
	fmt.Fprintln(&b, err)
	return b.String()
}

func randomValue(r *rand.Rand, depth int) string {
	one := func(of ...string) string { return of[r.IntN(len(of))] }
	if depth == 0 || r.IntN(6) == 0 {
		return one(`1`, `null`, `"`+strings.Repeat("x", 190+r.IntN(20))+`"`, `{"$encoded":"a"}`, `{"$encoded":"a","$at":"/b"}`, `[]`, `{}`)
	}
	object := r.IntN(2) == 0
	children := make([]string, 1+r.IntN(4))
	for i := range children {
		if object {
			children[i] = one(`"a"`, `"\u0061"`, `"b" `, `"0"`, `""`, `"a/b"`, "\"\xff\"") + ":"
		}
		children[i] += one("", " ") + randomValue(r, depth-1) + one("", "\n")
	}
	if object {
		return "{" + strings.Join(children, ",") + "}"
	}
	return "[" + strings.Join(children, ",") + "]"
}

// TestIndex_ChangesNoResult compares picks with and without an index: values, cursors, counted
// bytes and error messages all reach the replicated state.
func TestIndex_ChangesNoResult(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	tokens := []string{"/a", "/a", "/b", "/0", "/0", "/1", "/01", "/3", "/", "/a~1b", "/\ufffd", "/20000", ""}
	long := `[[1,2],` + strings.Repeat(`{"a":[3]},`, 20_000)
	docs := []string{long + `4]`, long + `}`, strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001)}
	large := len(docs)
	random, picksOfLarge := 300, 2
	if testrun.Nightly() {
		random, picksOfLarge = 1000, 20
	}
	for range random {
		doc := []byte(" " + randomValue(r, 3))
		if r.IntN(10) == 0 {
			doc[r.IntN(len(doc))] = ','
		}
		docs = append(docs, string(doc))
	}
	for i, doc := range docs {
		declining, indexed := metered{dag.Bytes(doc), new(int), nil}, metered{dag.Bytes(doc), new(int), new(dag.Index)}
		plain := struct{ dag.Resolver }{declining} // no Indexer
		var exprs []dag.Expr
		picks := 20
		if i < large { // these are slow, so choose pointers that reach the index's limits
			picks = picksOfLarge
			for _, pointer := range []string{"/20000", "/20000/a", "/0/1", "/a"} {
				exprs = append(exprs, dag.Pick(dag.Input(), pointer))
			}
		}
		for range picks {
			e := dag.Input()
			for range 1 + r.IntN(2) {
				e = dag.Pick(e, tokens[r.IntN(len(tokens))]+strings.Repeat(tokens[r.IntN(len(tokens))], r.IntN(2)))
			}
			exprs = append(exprs, e)
		}
		for _, e := range exprs {
			want := evaluate(e, plain)
			for _, r := range []dag.Resolver{indexed, declining} {
				if got := evaluate(e, r); got != want {
					t.Fatalf("%s of %.2000s:\n%.1000s\nwithout an index:\n%.1000s", e, doc, got, want)
				}
			}
		}
	}
}

func TestIndex_PicksReadTheDocumentOnce(t *testing.T) {
	const items = 500
	item := `"` + strings.Repeat("x", 1000) + `"`
	doc := metered{dag.Bytes(`{"steps":[` + strings.Repeat(item+",", items-1) + item + `]}`), new(int), new(dag.Index)}
	for i := range items {
		var got bytes.Buffer
		e := dag.Pick(dag.Pick(dag.Input(), "/steps"), fmt.Sprint("/", i))
		if err := dag.Render(&got, &e, doc); err != nil || got.String() != item {
			t.Fatalf("item %d is %.20s: %v", i, &got, err)
		}
	}
	if *doc.read > 4*len(doc.Bytes) { // once for each level, once for the items, and their heads
		t.Errorf("read %d bytes of a document of %d", *doc.read, len(doc.Bytes))
	}
}
