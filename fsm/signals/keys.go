package signals

import "github.com/fanfold/fanfold/fsm/record"

// subjectOf returns the hash that identifies a subject for one signal name in a namespace.
func subjectOf(namespace, name, subject string) record.KeyHash {
	return record.KeyHashOf(namespace, name, subject)
}

// dedupHash returns the hash that identifies a sender's deduplication key. The target to identifies
// the signal's job or subject.
func dedupHash(namespace, name, to, key string) record.KeyHash {
	return record.KeyHashOf(namespace, name, to, "key", key)
}

func hashKey(tag byte, h record.KeyHash) []byte { return append(record.NewKey(tag), h[:]...) }

func prefixWaits(h record.KeyHash) []byte { return hashKey(record.TagWaits, h) }

func prefixSubjectSignals(h record.KeyHash) []byte { return hashKey(record.TagLetter, h) }

func keyWaits(h record.KeyHash, seq uint64) []byte { return keyAt(prefixWaits(h), seq) }

func keySubjectSignal(h record.KeyHash, seq uint64) []byte {
	return keyAt(prefixSubjectSignals(h), seq)
}

func keySubject(h record.KeyHash) []byte { return hashKey(record.TagSubject, h) }

func keyDedup(h record.KeyHash) []byte { return hashKey(record.TagSignalKey, h) }

func keyUsage() []byte { return record.NewKey(record.TagLetters) }

func keyIndexedFrom() []byte { return append(record.NewKey(record.TagLetters), 'i') }

func prefixBuffered(queue uint64) []byte {
	return record.BigEndian.AppendUint64(record.NewKey(record.TagBuffered), queue)
}

func keyInbox(id record.JobID) []byte { return append(record.KeyData(id, record.PartInbox), 'h') }

func keySubmission(id record.JobID) []byte { return append(record.KeyData(id, record.PartInbox), 's') }

func keyReceipt(ref record.TaskRef) []byte {
	return record.BigEndian.AppendUint32(append(record.KeyData(ref.Job, record.PartInbox), 'r'), ref.Step)
}

// keyInboxV4 returns the key of a signal that was buffered for a job before VersionSignalBuffers.
func keyInboxV4(id record.JobID, seq uint64) []byte {
	return record.BigEndian.AppendUint64(record.KeyData(id, record.PartSignal), seq)
}

func seqOf(k []byte) uint64 { return record.BigEndian.Uint64(k[len(k)-8:]) }
