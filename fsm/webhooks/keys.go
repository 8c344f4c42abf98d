package webhooks

import (
	"strings"

	"github.com/fanfold/fanfold/fsm/record"
)

// The byte that follows the endpoint's ID in the keys of its deliveries and of their two indexes.
const (
	partDelivery = 'd'
	partEnded    = 'e'
	partDue      = 'p'
)

func keyHook(tag byte, namespace, name string) []byte {
	return append(append(append([]byte{tag}, namespace...), 0), name...)
}

func keySource(namespace, name string) []byte { return keyHook(record.TagSource, namespace, name) }

func keyEndpoint(namespace, name string) []byte { return keyHook(record.TagEndpoint, namespace, name) }

// parseHookName parses the key of a source or endpoint.
func parseHookName(k []byte) (namespace, name string) {
	namespace, name, _ = strings.Cut(string(k[1:]), "\x00")
	return namespace, name
}

func keyReceipt(hash record.JobID) []byte {
	return append(record.NewKey(record.TagReceipt), hash[:]...)
}

func keyDeliveries(endpoint uint64) []byte {
	return record.BigEndian.AppendUint64(record.NewKey(record.TagDelivery), endpoint)
}

func keyDelivery(r record.DeliveryRef) []byte {
	return record.BigEndian.AppendUint64(append(keyDeliveries(r.Endpoint), partDelivery), r.Seq)
}

func keyEnded(endpoint, place uint64) []byte {
	return record.BigEndian.AppendUint64(append(keyDeliveries(endpoint), partEnded), place)
}

func parseEnded(k []byte) (place uint64) { return record.BigEndian.Uint64(k[10:]) }

func keyDue(r record.DeliveryRef, due int64) []byte {
	return record.BigEndian.AppendUint64(record.BigEndian.AppendUint64(append(keyDeliveries(r.Endpoint), partDue), uint64(due)), r.Seq)
}

// parseDelivery is the inverse of keyDelivery.
func parseDelivery(k []byte) record.DeliveryRef {
	return record.DeliveryRef{Endpoint: record.BigEndian.Uint64(k[1:]), Seq: record.BigEndian.Uint64(k[10:])}
}

func parseDue(k []byte) (r record.DeliveryRef, due int64) {
	return record.DeliveryRef{Endpoint: record.BigEndian.Uint64(k[1:]), Seq: record.BigEndian.Uint64(k[18:])}, int64(record.BigEndian.Uint64(k[10:]))
}
