package record

// KeyChild holds the id of a step's child job. Shard n+1 is the child job of item n.
func KeyChild(ref TaskRef) []byte {
	k := BigEndian.AppendUint32(KeyData(ref.Job, PartChild), ref.Step)
	if ref.Shard > 0 {
		k = BigEndian.AppendUint64(k, ref.Shard)
	}
	return k
}
