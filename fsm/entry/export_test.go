package entry

// Unpack reverses Packer.Pack.
func Unpack(data []byte) ([]byte, error) { return unpack(data) }

// PackMin is the size of the smallest entry that is compressed.
const PackMin = packMin
