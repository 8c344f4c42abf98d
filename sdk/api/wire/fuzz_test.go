package wire_test

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// FuzzUnmarshal checks that Codec accepts whatever the protobuf library accepts, and that the result
// survives a round trip. The first byte selects the message type.
func FuzzUnmarshal(f *testing.F) {
	var seeds [][]byte
	for i := range 5 * len(messages) {
		seed, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte{byte(i)}, rapid.Custom(func(t *rapid.T) proto.Message {
			m := messages[i%len(messages)].ProtoReflect().New()
			draw(t, m, false)
			return m.Interface()
		}).Example(i))
		if err != nil {
			f.Fatal(err)
		}
		seeds = append(seeds, seed)
	}
	testrun.FuzzBatch{Seeds: seeds, Mutations: 10_000}.Fuzz(f, func(t *testing.T, data []byte) {
		if len(data) == 0 {
			return
		}
		kind, codec := messages[int(data[0])%len(messages)].ProtoReflect(), wire.Codec{}
		got, again := kind.New().Interface(), kind.New().Interface()
		if err := codec.Unmarshal(data[1:], got); err != nil {
			if proto.Unmarshal(data[1:], got) == nil {
				t.Fatalf("%v, and the library reads %v", err, got)
			}
			return
		}
		written, err := codec.Marshal(got)
		err = errors.Join(err, codec.Unmarshal(written, again))
		if err != nil || !proto.Equal(got, again) {
			t.Fatalf("%v came back as %v, %v", got, again, err)
		}
	})
}
