package dead

import "github.com/fanfold/fanfold/fsm/record"

func prefixDead(namespace string) []byte {
	return append(append(record.NewKey(record.TagDead), namespace...), 0)
}

func keyDead(namespace string, finished int64, id record.JobID) []byte {
	return append(record.BigEndian.AppendUint64(prefixDead(namespace), uint64(finished)), id[:]...)
}

func parseDead(k []byte) *deadJob {
	n := len(k) - 24
	return &deadJob{namespace: string(k[1 : n-1]), finishedMS: int64(record.BigEndian.Uint64(k[n:])), id: record.JobID(k[n+8:])}
}

func keyRedrive(id RedriveID) []byte { return append(record.NewKey(record.TagRedrive), id[:]...) }
