//go:build full

package fieldloss_test

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

// awkward has a field for each type that can share a row with the others, because every row type
// compiles the generic jobs again.
type awkward struct {
	Day      string
	Large    uint64
	Float    float64
	Text     string
	Nullable *string
	Raw      []byte
	Moment   time.Time
	Wrapped  stamp
	Huge     *big.Int
	Level    slog.Level
	Dynamic  any
	Lists    map[string][]int
	Amounts  map[string]big.Int
	Nested   []inner
	Event    *event
	Own      labeled
	Cents    int           `parquet:",decimal(2:18)"`
	Tiny     *int32        `parquet:",decimal(20:38)"`
	Millis   int64         `parquet:",timestamp(millisecond)"`
	Took     time.Duration `parquet:",time(millisecond)"`
	Exact    *big.Rat
	Count    *sql.NullInt64
	Weather  *weather
	total    int
	users    map[int]bool
}

type weather struct {
	Temp int `json:"Temp °C"`
}

type inner struct {
	N    int
	next *int
}

// event inherits the marshalers of its time.
type event struct {
	time.Time
	Title string
}

// labeled has marshalers of its own.
type labeled struct {
	slog.Level
	Label string
}

func (l labeled) MarshalText() ([]byte, error)  { return []byte(l.Label), nil }
func (l labeled) MarshalJSON() ([]byte, error)  { return []byte(`"` + l.Label + `"`), nil }
func (l *labeled) UnmarshalText(b []byte) error { l.Label = string(b); return nil }
func (l *labeled) UnmarshalJSON(b []byte) error { return l.UnmarshalText(b[1 : len(b)-1]) }

type (
	Person  struct{ ID, Age int }
	Product struct{ ID, Price int }
	joined  struct {
		Day string
		Person
		Product
	}
	Contact struct {
		Email string `json:",omitempty"`
	}
	lead struct {
		Day string
		*Contact
		*Person
	}
	// subscriber has as many columns in an export as it has fields.
	subscriber struct {
		Day string
		*Contact
	}
)

// sample is a value with one awkward field. It must arrive intact, except at the boundaries that the
// regular expressions match: the error there names the field, or is some other.
type sample[T any] struct {
	field         string
	value         T
	named, failed string
	verbatim      string // the prefix of boundaries whose files have the value, but no source that reads it
}

const (
	viaJSON = "list|parameter"
	cells   = "csv|txt"
	files   = "csv|txt|jsonl|parquet"
)

func TestValues_ArriveIntactOrTheJobNamesTheField(t *testing.T) {
	moment := time.Date(2024, 3, 1, 10, 0, 0, 123456789, time.FixedZone("", 3600))
	cross(t, []sample[awkward]{
		{field: "Large", value: awkward{Large: math.MaxUint64}},
		{field: "Float", value: awkward{Float: math.Inf(-1)}, failed: viaJSON + "|jsonl"},
		{field: "Text", value: awkward{Text: "a,\"b\"\r\n\x00 é"}, failed: "txt"},
		{field: "Text", value: awkward{Text: "caf\xe9"}, named: viaJSON + "|jsonl", failed: "parquet|" + cells},
		{field: "Nullable", value: awkward{Nullable: new("")}, named: "txt"},
		{field: "Raw", value: awkward{Raw: []byte("abcd")}, verbatim: "txt"},
		{field: "Moment", value: awkward{Moment: moment}, named: "parquet"},
		{field: "Wrapped", value: awkward{Wrapped: stamp{moment}}},
		{field: "Huge", value: awkward{Huge: new(big.Int).Lsh(big.NewInt(1), 100)}},
		{field: "Level", value: awkward{Level: slog.LevelWarn + 1}},
		{field: "Dynamic", value: awkward{Dynamic: "12"}, named: cells + "|parquet"},
		{field: "Lists", value: awkward{Lists: map[string][]int{"": {1, -1}}}},
		{
			field: "Amounts", value: awkward{Amounts: map[string]big.Int{"a": *big.NewInt(1)}},
			failed: viaJSON + "|jsonl|" + cells,
		},
		{field: "next", value: awkward{Nested: []inner{{N: 1, next: new(2)}}}, named: "."},
		{field: "Title", value: awkward{Event: &event{moment, "launch"}}, named: viaJSON + "|" + files},
		{field: "Label", value: awkward{Own: labeled{Label: "kept"}}},
		{field: "Cents", value: awkward{Cents: -1234}, named: "jsonl"},
		{field: "Tiny", value: awkward{Tiny: new(int32(-5))}, named: "jsonl"},
		{field: "Millis", value: awkward{Millis: 1}, named: "parquet"},
		{field: "Took", value: awkward{Took: time.Second}, named: "parquet"},
		{field: "Exact", value: awkward{Exact: big.NewRat(617, 50)}, named: files},
		{field: "Count", value: awkward{Count: &sql.NullInt64{Int64: 5, Valid: true}}, named: "jsonl"},
		{field: "Temp", value: awkward{Weather: &weather{3}}}, // its name has a symbol
		{field: "total", value: awkward{total: 10}, named: viaJSON + "|" + files},
		{field: "users", value: awkward{users: map[int]bool{1: true}}, named: "."},
	})
	cross(t, []sample[joined]{{
		field: "Person.ID", value: joined{"1", Person{1, 2}, Product{3, 4}},
		named: viaJSON + "|jsonl", failed: "parquet|rows|txt",
	}})
	cross(t, []sample[lead]{
		{field: "Contact", value: lead{"1", &Contact{"a@b"}, &Person{1, 2}}, failed: "by day|txt"},
		{field: "Contact", value: lead{Day: "1", Contact: &Contact{"a@b"}}, failed: "by day|txt"},
	})
	cross(t, []sample[subscriber]{
		{field: "Contact", value: subscriber{"1", &Contact{"a@b"}}, named: "txt", failed: "by day"},
	})
}

var equality = cmp.Options{
	cmp.Exporter(func(reflect.Type) bool { return true }),
	cmpopts.EquateEmpty(),
}

func cross[T any](t *testing.T, samples []sample[T]) {
	for _, s := range samples { // a test cluster slows down with every job that it keeps
		t.Run(s.field, func(t *testing.T) { withCluster(t, s.check) })
	}
}

func (s sample[T]) check(t *testing.T, c *cluster) {
	var sent, got T
	var dir string
	for name, pass := range boundaries(c, &sent, &got, &dir) {
		if s.verbatim != "" && strings.HasPrefix(name, s.verbatim) {
			continue
		}
		sent = s.value
		got = *new(T)
		dir = ""
		outcome := "silently changed"
		err := pass()
		switch {
		case err != nil && s.want(name) != "an error" && strings.Contains(err.Error(), s.field+" "):
			outcome = "an error that names it"
		case err != nil:
			outcome = "an error"
		case cmp.Equal(sent, got, equality):
			outcome = "intact"
		}
		if want := s.want(name); outcome != want {
			t.Errorf("%s through %s: %s, want %s (error: %v)", s.field, name, outcome, want, err)
		}
		if outcome == "intact" && dir != "" {
			checkWithDuckDB(t, name, dir, s.field)
		}
	}
}

func (s sample[T]) want(boundary string) string {
	matches := func(pattern string) bool { return pattern != "" && regexp.MustCompile(pattern).MatchString(boundary) }
	switch {
	case matches(s.failed):
		return "an error"
	case matches(s.named):
		return "an error that names it"
	}
	return "intact"
}

// boundaries returns functions that pass *sent through a boundary, and store what arrives in *got.
// Those that write files store their directory in *output.
func boundaries[T any](c *cluster, sent, got *T, output *string) map[string]func() error {
	mapped := 0
	emitSent := func(_ context.Context, _ string, emit func(int, T)) error {
		mapped++
		emit(1, *sent)
		return nil
	}
	table := data.Sort("table", emitSent, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1}))
	shuffle := data.Group("shuffle", emitSent, func(_ context.Context, _ int, values iter.Seq[T], _ func(T)) error {
		*got = slices.Collect(values)[0]
		return nil
	}).Reuse(data.Reuse{Version: "1"})
	plain := data.Map("plain", func(_ context.Context, _ string, emit func(T)) error { emit(*sent); return nil })
	receive := data.Map("receive", func(_ context.Context, v T, _ func(T)) error { *got = v; return nil })
	var inMapper func(context.Context) error
	call := data.Map("call", func(ctx context.Context, _ string, _ func(T)) error { return inMapper(ctx) })
	units := []sdk.Registrable{table, shuffle, plain, receive, call}

	one := data.List("")
	given := func(argument data.Argument, get func(context.Context) error) error {
		inMapper = get
		return errorOf(run(c, call, one.Given(argument)))
	}
	all := map[string]func() error{
		"list":    func() error { return errorOf(run(c, receive, data.List(*sent))) },
		"shuffle": func() error { return errorOf(run(c, shuffle, data.List(sdk.NewJobID()))) },
		"cache": func() error {
			in := data.List(sdk.NewJobID())
			if _, err := run(c, shuffle, in); err != nil {
				return err
			}
			mapped = 0
			_, err := run(c, shuffle, in)
			if mapped > 0 {
				c.t.Error("the cache was not used")
			}
			return err
		},
		"parameter": func() error {
			p := data.NewParam[T]("p")
			return given(p.Is(*sent), func(ctx context.Context) (err error) {
				*got, err = p.Get(ctx)
				return err
			})
		},
		"table": func() error {
			made, err := run(c, table, one)
			if err != nil {
				return err
			}
			found, err := data.Lookup(c.t.Context(), made)
			*got = found[1]
			return err
		},
	}
	all["shared lookup"] = func() error {
		p := data.SharedLookup[int, T]("p")
		made, err := run(c, table, one)
		if err != nil {
			return err
		}
		return given(p.Is(made), func(ctx context.Context) error {
			found, err := p.Get(ctx)
			*got, _ = found.Find(1)
			return err
		})
	}
	for layout, source := range map[data.Layout]func(string) data.Source[T]{
		data.AsCSV: data.CSV[T], data.AsJSONLines: data.JSONLines[T], parquet.Layout: parquet.Rows[T],
		data.AsLines: func(dir string) data.Source[T] {
			return data.CSV[T](dir).With(data.ReadOptions{Delimiter: '\t', NoHeader: true, NoQuotes: true})
		},
	} {
		written := plain.Written(layout)
		units = append(units, written)
		through := func(write func(dir string) error) func() error {
			return func() error {
				dir := c.t.TempDir()
				*output = dir
				if err := write(dir); err != nil {
					return err
				}
				return errorOf(run(c, receive, source(dir)))
			}
		}
		all[string(layout)] = through(func(dir string) error { return errorOf(run(c, written, one.To(dir))) })
		for name, declare := range map[string]func() (sdk.Registrable, func(string) error){
			" rows": func() (sdk.Registrable, func(string) error) {
				written := table.WrittenRows(layout)
				return written, func(dir string) error { return errorOf(run(c, written, one.To(dir))) }
			},
			" rows by day": func() (sdk.Registrable, func(string) error) {
				written := table.ReplacedRows(layout, "Day")
				return written, func(dir string) error { return errorOf(run(c, written, one.To(dir).ReplacingAll())) }
			},
		} {
			func() {
				defer func() {
					if invalid := recover(); invalid != nil {
						all[string(layout)+name] = func() error { return fmt.Errorf("%v", invalid) }
					}
				}()
				written, write := declare()
				units = append(units, written)
				all[string(layout)+name] = through(write)
			}()
		}
	}
	c.deploy(units...)
	return all
}

func errorOf[T any](_ T, err error) error { return err }
