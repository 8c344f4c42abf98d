package workflow

import (
	"crypto/sha256"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

func SumWithInput(e record.Encoder, input *fsmpb.Value) (sum [16]byte) {
	if b := input.GetBlob(); b != nil {
		e.Byte(1)
		e.Uint(b.Size)
		e.Bytes(b.Sha256)
	} else {
		e.Byte(0)
		e.Raw(input.GetInline())
	}
	whole := sha256.Sum256(e)
	copy(sum[:], whole[:])
	return sum
}
