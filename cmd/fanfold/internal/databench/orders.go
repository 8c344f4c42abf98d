package databench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/data"
)

// order holds the three of the input's seven columns that the job uses.
type order struct {
	Customer string `json:"customer"`
	Quantity int64  `json:"quantity"`
	Cents    int64  `json:"price_cents"`
}

type sales struct{ Orders, Cents int64 }

func (a sales) plus(b sales) sales { return sales{a.Orders + b.Orders, a.Cents + b.Cents} }

var revenue = data.MapReduce("bench.revenue", func(_ context.Context, o order, emit func(string, sales)) error {
	emit(o.Customer, sales{1, o.Quantity * o.Cents})
	return nil
}, func(_ context.Context, _ string, all iter.Seq[sales]) (sum sales, _ error) {
	for s := range all {
		sum = sum.plus(s)
	}
	return sum, nil
}).Combine(sales.plus)

const (
	customers = 100_000
	// ordersPerGiB makes the default size 5,000,000 orders in every format.
	ordersPerGiB = 5_000_000
)

// ordersIn returns the revenue workload for the file format with the given extension.
func ordersIn(extension string, source func(pattern string) data.Source[order]) workload {
	input := func(m *machine) ([]string, int64, error) {
		paths, _, err := m.file(extension, func() (string, error) {
			path := filepath.Join(m.Dir, "orders."+extension)
			return path, writeOrders(path, max(1, m.Bytes*ordersPerGiB>>30))
		})
		if err != nil {
			return nil, 0, err
		}
		info, err := os.Stat(paths[0])
		if err != nil {
			return nil, 0, err
		}
		return paths, info.Size(), nil
	}
	return workload{extension, input, duckRevenue, func(ctx context.Context, m *machine, paths []string) (jobOutput, error) {
		t, err := await(ctx, m, revenue.Workflow, source(paths[0]))
		return outputOf(t, func(to *bufio.Writer, r data.Row[string, sales]) {
			fmt.Fprintf(to, "%s,%d,%d", r.Key, r.Value.Orders, r.Value.Cents)
		}), err
	}}
}

func writeOrders(path string, n int64) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	to, random := bufio.NewWriterSize(file, 1<<20), rand.New(rand.NewPCG(1, 2))
	row := `{"order_id":%d,"customer":"C%07d","product":"product-%d","quantity":%d,"price_cents":%d,"ordered_at":"%s","status":"%s"}` + "\n"
	if filepath.Ext(path) == ".csv" {
		row = "%d,C%07d,product-%d,%d,%d,%s,%s\n"
		_, _ = to.WriteString("order_id,customer,product,quantity,price_cents,ordered_at,status\n")
	}
	statuses := []string{"shipped", "delivered", "returned", "paid"}
	for i := range n {
		at := time.Unix(1_700_000_000+random.Int64N(30_000_000), 0).UTC().Format(time.DateTime)
		fmt.Fprintf(to, row, i, random.IntN(customers), random.IntN(5000), 1+random.IntN(9),
			100+random.IntN(99_900), at, statuses[random.IntN(len(statuses))])
	}
	return errors.Join(to.Flush(), file.Close())
}

// errNoDuckDB makes Run skip a workload.
var errNoDuckDB = errors.New("its baseline needs the duckdb command in PATH")

func duckRevenue(ctx context.Context, paths []string, out string) error {
	quote := strings.NewReplacer("'", "''").Replace
	query := fmt.Sprintf(`SET autoinstall_known_extensions = false;
		COPY (SELECT customer, count(*), sum(quantity * price_cents) FROM '%s' GROUP BY 1 ORDER BY 1) TO '%s' (FORMAT csv, HEADER false)`,
		quote(paths[0]), quote(out))
	if output, err := exec.CommandContext(ctx, "duckdb", "-c", query).CombinedOutput(); errors.Is(err, exec.ErrNotFound) {
		return errNoDuckDB
	} else if err != nil {
		return fmt.Errorf("duckdb: %w: %s", err, output)
	}
	return nil
}
