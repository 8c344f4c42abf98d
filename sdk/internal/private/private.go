// Package private gives the SDK's packages access to what a public type hides from applications.
//
// Go has no visibility between a package and the whole program, and an exported method of a public
// type would be part of the API. So the public type embeds a type of this package under an
// unexported name. That adds only an unexported method, which the functions here can call. The
// compiler infers their results, so it checks every use.
package private

// Handle holds the internals of one value of a public type.
type Handle[T any] struct{ internals T }

// New returns the handle to embed.
func New[T any](internals T) Handle[T] { return Handle[T]{internals} }

func (h *Handle[T]) get() T { return h.internals }

// Of returns the internals of a value that embeds a [Handle].
func Of[T any](public interface{ get() T }) T { return public.get() }

// Static is embedded in one public type of a package, to offer the methods of the empty struct T.
// They stand for functions of that package, and can have its types in their signatures.
type Static[T any] struct{}

func (Static[T]) static() (functions T) { return functions }

// StaticOf returns the functions of the package whose type Public embeds a [Static].
func StaticOf[Public interface{ static() T }, T any]() (functions T) { return functions }
