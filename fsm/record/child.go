package record

// KeyChild holds the id of a step's child job. Shard n+1 is the child job of item n.
// The child's error follows the id if the parent tolerates its failure.
func KeyChild(ref TaskRef) []byte {
	k := BigEndian.AppendUint32(KeyData(ref.Job, PartChild), ref.Step)
	if ref.Shard > 0 {
		k = BigEndian.AppendUint64(k, ref.Shard)
	}
	return k
}

// ParseChild reads such a key.
func ParseChild(k []byte) TaskRef {
	r := TaskRef{Job: JobID(k[1:17]), Step: BigEndian.Uint32(k[18:])}
	if len(k) > 22 {
		r.Shard = BigEndian.Uint64(k[22:])
	}
	return r
}
