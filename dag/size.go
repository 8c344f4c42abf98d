package dag

import "fmt"

// sizeError reports an encoded graph of more than MaxEncoded bytes.
type sizeError struct {
	bytes int
	steps int // 0 if the graph was not decoded
}

func (e sizeError) Error() string {
	steps := ""
	if e.steps > 0 {
		steps = fmt.Sprintf(" in %d steps", e.steps)
	}
	return fmt.Sprintf("dag: the encoded graph has %d bytes%s, the limit is %d (1 MiB): replace long runs of steps with "+
		"a map or child workflows, and pass large constants as the job's input", e.bytes, steps, MaxEncoded)
}

// Version4 returns the text that clusters below version 5 store. It must not change.
func (e sizeError) Version4() string {
	if e.steps > 0 {
		return fmt.Sprintf("dag: the graph takes %d bytes, the limit is %d: pass large constants as the job's input", e.bytes, MaxEncoded)
	}
	return fmt.Sprintf("dag: the encoded graph has %d bytes, the limit is %d: pass large constants as the job's input", e.bytes, MaxEncoded)
}
