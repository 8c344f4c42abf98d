package export

import (
	"fmt"
	"os"
	"reflect"
)

// Identity returns a text that stays the same while a file grows, and differs for a file that has
// replaced it. It is "" on a system without inode numbers.
func Identity(file *os.File) string {
	info, err := file.Stat()
	if err != nil {
		return ""
	}
	inode := reflect.Indirect(reflect.ValueOf(info.Sys())).FieldByName("Ino") // its type varies
	if !inode.IsValid() {
		return ""
	}
	// Linux soon gives the number of a deleted file to a new one.
	return fmt.Sprint(inode) + birth(file)
}
