package httpapi

import (
	"encoding/base64"
	"encoding/binary"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// lease identifies an attempt. Workers see it as an opaque string, which survives languages whose
// numbers have 53 bits. The Ruby and .NET workers of 0.9 decode it, so its encoding is fixed.
type lease struct {
	Job   [16]byte
	Step  uint32
	Shard uint64
	Index uint64
	Pos   uint32
}

func leaseOf(a *apiv1.Assignment) lease {
	return lease{[16]byte(a.Task.Job), a.Task.Step, a.Task.Shard, a.Fence.Index, a.Fence.Pos}
}

// leaseBytes is the size of a lease's fields, which are encoded in their order and big-endian.
const leaseBytes = 16 + 4 + 8 + 8 + 4

func (l lease) MarshalText() ([]byte, error) {
	raw := append(make([]byte, 0, leaseBytes), l.Job[:]...)
	raw = binary.BigEndian.AppendUint32(raw, l.Step)
	raw = binary.BigEndian.AppendUint64(raw, l.Shard)
	raw = binary.BigEndian.AppendUint64(raw, l.Index)
	raw = binary.BigEndian.AppendUint32(raw, l.Pos)
	return base64.RawURLEncoding.AppendEncode(nil, raw), nil
}

func (l *lease) UnmarshalText(text []byte) error {
	raw, err := base64.RawURLEncoding.AppendDecode(nil, text)
	if err != nil || len(raw) != leaseBytes {
		return invalid("%.80q is not the lease of a task", text)
	}
	order := binary.BigEndian
	*l = lease{
		Job: [16]byte(raw), Step: order.Uint32(raw[16:]), Shard: order.Uint64(raw[20:]),
		Index: order.Uint64(raw[28:]), Pos: order.Uint32(raw[36:]),
	}
	return nil
}

func (l lease) String() string {
	text, _ := l.MarshalText() // a struct of fixed size always encodes
	return string(text)
}

func (l lease) fence() *apiv1.Fence { return &apiv1.Fence{Index: l.Index, Pos: l.Pos} }

func (l lease) task() *apiv1.Task { return &apiv1.Task{Job: l.Job[:], Step: l.Step, Shard: l.Shard} }

type fenceKey struct {
	index uint64
	pos   uint32
}

// leases finds leases by their fence.
type leases map[fenceKey]lease

func indexLeases(all []lease) (leases, []*apiv1.Fence) {
	index, fences := make(leases, len(all)), make([]*apiv1.Fence, len(all))
	for i, l := range all {
		index[fenceKey{l.Index, l.Pos}], fences[i] = l, l.fence()
	}
	return index, fences
}

func (ls leases) find(f *apiv1.Fence) (lease, bool) {
	l, ok := ls[fenceKey{f.GetIndex(), f.GetPos()}]
	return l, ok
}

// take moves the lease of a fence to a list, if it is known.
func (ls leases) take(list []lease, f *apiv1.Fence) []lease {
	if l, ok := ls.find(f); ok {
		delete(ls, fenceKey{l.Index, l.Pos})
		return append(list, l)
	}
	return list
}
