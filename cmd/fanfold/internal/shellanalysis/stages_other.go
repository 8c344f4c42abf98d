//go:build !unix

package shellanalysis

import "errors"

func makePipe(string) error { return errors.ErrUnsupported }
