package flows

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Parcel is a shipment and its route.
type Parcel struct {
	Customer string   `json:"customer"`
	Way      []string `json:"way"`
}

// Place is a parcel's location.
type Place struct {
	City string `json:"city"`
	Left int    `json:"left"` // places to go
}

// Whereabouts is a view of the parcel's current location.
var Whereabouts = sdk.NewView[Place]("whereabouts")

// Carry delivers a parcel and publishes its location at each stop.
var Carry = sdk.NewTask("parcel.carry", func(ctx context.Context, p Parcel) (string, error) {
	if err := sdk.SetAttributes(ctx, map[string]string{"customer": p.Customer}); err != nil {
		return "", err
	}
	for i, city := range p.Way {
		if err := Whereabouts.Publish(ctx, Place{City: city, Left: len(p.Way) - i - 1}); err != nil {
			return "", err
		}
		select {
		case <-time.After(time.Hour): // on the road
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
	return "delivered to " + p.Customer, nil
})

// parcelsOf returns the locations of a customer's parcels.
func parcelsOf(ctx context.Context, client *sdk.Client, customer string) (places []Place, err error) {
	for job, err := range client.List(ctx, sdk.JobFilter{State: sdk.Running, Where: &sdk.Having{"customer": customer}}) {
		if err != nil {
			return nil, err
		}
		seen, err := Whereabouts.Read(ctx, client, job.Id)
		if err != nil {
			return nil, err
		}
		places = append(places, seen.Value)
	}
	return places, nil
}
