package record

// KeyChild returns the key of the link from a step to its child job. Shard n+1 is the link of item
// n. The value is the child's ID, followed by the child's error if the parent tolerates its
// failure.
func KeyChild(ref TaskRef) []byte {
	k := BigEndian.AppendUint32(KeyData(ref.Job, PartChild), ref.Step)
	if ref.Shard > 0 {
		k = BigEndian.AppendUint64(k, ref.Shard)
	}
	return k
}

// ParseChild is the inverse of KeyChild.
func ParseChild(k []byte) TaskRef {
	r := TaskRef{Job: JobID(k[1:17]), Step: BigEndian.Uint32(k[18:])}
	if len(k) > 22 {
		r.Shard = BigEndian.Uint64(k[22:])
	}
	return r
}
