package audit

import "github.com/fanfold/fanfold/fsm/record"

// Place is the position of an event in the audit log: the index of the Raft log entry that added
// it, and its number among the events of that entry.
type Place struct {
	Index uint64
	Pos   uint32
}

func keyEvent(p Place) []byte {
	return record.BigEndian.AppendUint32(record.BigEndian.AppendUint64(record.NewKey(record.TagDeed), p.Index), p.Pos)
}

func parseEventKey(k []byte) Place {
	return Place{record.BigEndian.Uint64(k[1:]), record.BigEndian.Uint32(k[9:])}
}

// ref encodes the position as the reference of the event's expiry timer.
func (p Place) ref() (ref record.TaskRef) {
	copy(ref.Job[:], keyEvent(p)[1:])
	return ref
}
