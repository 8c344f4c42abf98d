package logentry_test

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
)

// packedGolden is a compressed entry as it may exist in a cluster's log, so it must always stay
// readable. A newer compressor may produce different bytes.
const packedGolden = "03e42bec0208d2091236f201330a026e7312016e1a016320012a017a3201643a027b7d42030a0131480252016f58026003680370047805800106880107900101113819009c14"

// packMin is the size of the smallest entry that is compressed. It is repeated here because a test
// file in package logentry would make Go compile most of the state machine again for these tests.
const packMin = 4 << 10

func packedEntry(t *testing.T) (data []byte, cmds []*fsmpb.Command) {
	for range 100 {
		cmds = append(cmds, fsmtest.GoldenCommands()[0])
	}
	data, err := logentry.EncodeEntry(1234, cmds)
	if err != nil {
		t.Fatal(err)
	}
	return data, cmds
}

func TestPacked_GoldenIsRead(t *testing.T) {
	data, err := hex.DecodeString(packedGolden)
	if err != nil {
		t.Fatal(err)
	}
	e, err := logentry.DecodeEntry(data)
	if err != nil {
		t.Fatal(err)
	}
	_, want := packedEntry(t)
	if e.NowMs != 1234 || len(e.Commands) != len(want) {
		t.Fatalf("time %d and %d commands, want 1234 and %d", e.NowMs, len(e.Commands), len(want))
	}
	for i := range want {
		if !proto.Equal(e.Commands[i], want[i]) {
			t.Fatalf("command %d is %v, want %v", i, e.Commands[i], want[i])
		}
	}
}

// Every entry survives a round trip, and one that would not shrink stays uncompressed.
func TestPacker_PacksWhatPays(t *testing.T) {
	var p logentry.Packer
	data, _ := packedEntry(t)
	random := make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // never fails
	random[0] = logentry.FormatEntry
	cases := []struct {
		name   string
		data   []byte
		packed bool
	}{
		{"many alike", data, true},
		{"smaller than a block", data[:packMin-1], false},
		{"random", random, false},
		{"after a larger one", data[:packMin], true},
	}
	for _, c := range cases {
		out := p.Pack(c.data)
		if packed := out[0] == logentry.FormatPacked; packed != c.packed {
			t.Errorf("%s: packed %v, want %v", c.name, packed, c.packed)
			continue
		}
		if !c.packed {
			if !bytes.Equal(out, c.data) {
				t.Errorf("%s: changed", c.name)
			}
			continue
		}
		p.Pack(random) // must not overwrite the earlier result
		if back, err := s2.Decode(nil, out[1:]); err != nil || !bytes.Equal(back, c.data) {
			t.Errorf("%s: %d bytes came back as %d, error %v", c.name, len(c.data), len(back), err)
		}
	}
}

// A corrupt compressed entry is an error, and cannot allocate more memory than a valid entry.
func TestPacked_DamageIsAFault(t *testing.T) {
	var p logentry.Packer
	data, _ := packedEntry(t)
	good := p.Pack(data)
	for name, c := range map[string]struct {
		data []byte
		say  string
	}{
		"empty":     {good[:1], "unpack"},
		"cut off":   {good[:len(good)/2], "unpack"},
		"too large": {[]byte{logentry.FormatPacked, 0xff, 0xff, 0xff, 0x7f, 0, 0}, "none has more"},
		//lint:ignore SA1019 S2 is the format of packed entries.
		"packed twice": {append([]byte{logentry.FormatPacked}, s2.Encode(nil, good)...), "unknown format"},
	} {
		if _, err := logentry.DecodeEntry(c.data); err == nil || !strings.Contains(err.Error(), c.say) {
			t.Errorf("%s: error %v, want %q", name, err, c.say)
		}
	}
}
