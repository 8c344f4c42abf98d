package data

// Layout is an output file format. Its value is the file extension.
type Layout string

// Output formats. A row's columns are its key and its value, or their fields if they are
// structs. Strings and bytes are written verbatim, nil as an empty column, and lists and other
// composite values as JSON.
const (
	AsLines Layout = "txt" // tab-separated; a line break or tab in a column is an error
	// AsCSV writes a header in each file: key, then value or the fields' JSON names.
	AsCSV Layout = "csv"
	// AsSpreadsheetCSV is like AsCSV, but puts an apostrophe before a cell that a spreadsheet would
	// run as a formula. Numbers are unchanged.
	AsSpreadsheetCSV Layout = "sheet.csv"
	// AsJSONLines writes {"key":...,"value":...} on each line, or only the value of a row with
	// [NoKey]. Invalid UTF-8 in strings is replaced.
	AsJSONLines Layout = "jsonl"
)
