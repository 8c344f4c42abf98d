package wording

import (
	"slices"
	"strings"
)

// typeMismatch rewords what Go 1.26's encoding/json says about a value of the wrong type. That
// text names Go types, which the author of a graph has never seen.
func typeMismatch(message string) string {
	args, ok := match("json: cannot unmarshal %s into Go %s of type %s", message)
	if !ok {
		return message
	}
	place := "found "
	if path, ok := strings.CutPrefix(args[1], "struct field "); ok {
		// The path starts with the name of a struct, and includes those of embedded structs.
		names := slices.DeleteFunc(strings.Split(path, ".")[1:], func(name string) bool { return name != strings.ToLower(name) })
		place = "the field " + strings.Join(names, ".") + " has "
	}
	// The path has no indexes, so the value may be an element of the field.
	return place + describeValue(args[0]) + " where " + describeType(args[2]) + " is expected"
}

func describeValue(value string) string {
	switch value {
	case "array", "object":
		return "an " + value
	case "number", "string":
		return "a " + value
	case "bool":
		return "a boolean"
	}
	return "the " + value // such as "number 1.5"
}

func describeType(name string) string {
	switch {
	case strings.HasPrefix(name, "int"), strings.HasPrefix(name, "uint"):
		return "an integer (" + name + ")"
	case strings.HasPrefix(name, "[]"):
		return "an array"
	case name == "bool":
		return "a boolean"
	case slices.Contains([]string{"string", "dag.StepKind", "dag.Op"}, name):
		return "a string"
	}
	return "an object"
}
