// Package textfiles (example) finds the text files under a directory, cuts them into splits of
// about equal size, and yields their words. The word count and the inverted index share it. It does
// not depend on Fanfold.
//
// A word is a maximal run of the ASCII letters A-Z and a-z, with its case preserved. Words are
// exactly the non-empty tokens of
//
//	tr -cs 'A-Za-z' '\n' <file
//
// under LC_ALL=C. A word never spans two files.
//
// A text file is a regular file with no NUL character in its first 8 KiB. A UTF-16 file is text
// too, and has the same words as its UTF-8 equivalent. Symbolic links are not followed.
package textfiles
