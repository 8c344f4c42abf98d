package faultclient

import (
	"encoding/json"
	"errors"
	"os"
)

// Forgotten holds the on-disk contents of the pages that a failed fsync did not write, by file name
// and page number.
type Forgotten map[string]map[int64][]byte

// PageBytes is the size of a page.
const PageBytes = 4096

// LosePower simulates a power failure after a process has exited. It restores the on-disk contents
// of the pages saved in the given file, and returns their number.
func LosePower(told string) (pages int, err error) {
	content, err := os.ReadFile(told)
	if err != nil {
		return 0, err
	}
	var all Forgotten
	if err := json.Unmarshal(content, &all); err != nil {
		return 0, err
	}
	for name, kept := range all {
		if len(kept) == 0 {
			continue
		}
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return pages, err
		}
		for page, was := range kept {
			_, wrong := f.WriteAt(was, page*PageBytes)
			err = errors.Join(err, wrong)
			pages++
		}
		err = errors.Join(err, f.Close())
		if err != nil {
			return pages, err
		}
	}
	return pages, nil
}
