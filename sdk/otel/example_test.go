// The tests that need a cluster are in docs/examples/howto, whose test binary links the server anyway.

package otel_test

import (
	"fmt"

	"go.opentelemetry.io/otel/trace/noop"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/otel"
)

func ExampleNew() {
	provider := noop.NewTracerProvider() // the application's provider
	tracer := otel.New(provider, otel.Config{})
	_ = sdk.ClientConfig{OnSubmit: []sdk.SubmitInterceptor{tracer.Submit}}
	_ = sdk.WorkerConfig{Interceptors: []sdk.Interceptor{tracer.Run}}
	fmt.Println("traced")
	// Output: traced
}
