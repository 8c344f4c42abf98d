package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/fanfold/fanfold/cluster/plainjson"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
)

// maxFileBytes exceeds the size of any valid input file: the largest value is 64 MiB, or twice that
// in UTF-16.
const fileMax = 256 << 20

// ReadFile reads a file, or standard input for "-". limit describes the size limit of the contents,
// for the error about a file over maxFileBytes.
func (a *app) readFile(name, limit string) ([]byte, error) {
	tooLarge := func(size string) error {
		return exit.With(exit.Usage, "nothing was stored", fmt.Errorf("%s is %s bytes; %s", fileName(name), size, limit))
	}
	in := a.in
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, exit.With(exit.Usage, "", err)
		}
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.Size() > fileMax {
			return nil, tooLarge(fmt.Sprint(info.Size()))
		}
		in = file
	}
	raw, err := io.ReadAll(io.LimitReader(in, fileMax+1))
	if err == nil && len(raw) > fileMax {
		return nil, tooLarge(fmt.Sprint("more than ", fileMax))
	}
	return raw, exit.With(exit.Usage, "", err)
}

// FileName returns the name of an input file for use in messages.
func fileName(name string) string {
	if name == "-" {
		return "standard input"
	}
	return name
}

// readGraphFile reads a graph, as JSON or in the text form.
func (a *app) readGraphFile(name string) (*dag.Graph, error) {
	raw, err := a.readFile(name, "the maximum for a graph is 1 MiB")
	if err != nil {
		return nil, err
	}
	text, err := userinput.Text(raw)
	var graph *dag.Graph
	text = bytes.TrimSpace(text)
	switch {
	case err != nil:
	case len(text) == 0:
		err = errors.New("line 1, column 1: the input is empty; expected a graph as JSON, or as text such as `greet: hello:task`")
	case bytes.HasPrefix(text, []byte("{")):
		if _, err = userinput.JSON(raw); err == nil {
			if graph, err = dag.Decode(text); err != nil {
				err = fmt.Errorf("%w%s", err, plainjson.Meant(err))
			}
		}
	default:
		graph, err = dag.Parse(string(text))
	}
	if err != nil {
		return nil, exit.With(exit.Usage, "fix the graph and submit again; nothing was stored", fmt.Errorf("%s: %w", fileName(name), err))
	}
	return graph, nil
}

// ReadInput reads the value of -i: a JSON document, @FILE, or - for standard input.
func (a *app) readInput(text string) ([]byte, error) {
	name, ok := strings.CutPrefix(text, "@")
	if !ok && text != "-" {
		document, err := userinput.Input([]byte(text))
		if err != nil {
			return nil, exit.With(exit.Usage, `quote it for the shell, as in -i '{"id":1}'; a JSON string needs its own quotes: -i '"text"'`,
				fmt.Errorf("the input is not valid JSON: %w", err))
		}
		return document, nil
	}
	raw, err := a.readFile(name, "the maximum for a job's input is 64 MiB: pass a reference to large data")
	if err != nil {
		return nil, err
	}
	document, err := userinput.Input(raw)
	if err != nil {
		return nil, exit.With(exit.Usage, "fix the file; nothing was stored", fmt.Errorf("%s is not valid JSON: %w", fileName(name), err))
	}
	return document, nil
}
