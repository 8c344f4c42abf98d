package flows

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/sdk"
)

// Quote is a supplier's price for a part.
type Quote struct {
	From  string `json:"from"`
	Price int    `json:"price"`
}

// Supplier stands in for an external service, which may be slow or never answer.
var Supplier = func(_ context.Context, name, part string) (Quote, error) {
	return Quote{From: name, Price: len(name)}, nil
}

// inquire asks one supplier.
func inquire(name string) *sdk.Task[string, Quote] {
	return sdk.NewTask("quote."+name, func(ctx context.Context, part string) (Quote, error) { return Supplier(ctx, name, part) })
}

// cheapest compares quotes.
var cheapest = sdk.NewTask("quote.cheapest", func(_ context.Context, q sdk.Some[Quote]) (string, error) {
	best := q.Values[0]
	for _, other := range q.Values {
		if other.Price < best.Price {
			best = other
		}
	}
	return fmt.Sprintf("%s for %d", best.From, best.Price), nil
})

// lowest is the lowest price of a list of quotes.
var lowest = sdk.NewTask("quote.lowest", func(_ context.Context, all []Quote) (int, error) {
	return slices.MinFunc(all, func(a, b Quote) int { return cmp.Compare(a.Price, b.Price) }).Price, nil
})

// ask asks one of many suppliers.
var ask = sdk.NewTask("quote.ask", func(ctx context.Context, name string) (Quote, error) { return Supplier(ctx, name, "M8") })

// Survey asks every supplier in a list and continues with the first three answers.
var Survey = sdk.NewWorkflow("survey", func(names sdk.Ref[[]string]) sdk.Ref[int] {
	return sdk.Then(sdk.Each(names, ask, sdk.Need(3)), lowest)
})

// Purchase asks three suppliers and continues with the first two answers.
var Purchase = sdk.NewWorkflow("purchase", func(part sdk.Ref[string]) sdk.Ref[string] {
	quotes := sdk.SomeOf(2, []sdk.Ref[Quote]{
		sdk.Then(part, inquire("bolt")), sdk.Then(part, inquire("nut")), sdk.Then(part, inquire("washer")),
	})
	return sdk.Then(quotes, cheapest)
})
