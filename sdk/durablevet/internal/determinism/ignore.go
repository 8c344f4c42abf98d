package determinism

import (
	"go/ast"
	"go/token"
	"strings"
)

const directive = "//durablevet:ignore"

// line is a line of a source file.
type line struct {
	file   *token.File
	number int
}

func (c *checker) lineOf(pos token.Pos) line {
	file := c.pass.Fset.File(pos)
	return line{file: file, number: file.PositionFor(pos, false).Line}
}

func (c *checker) isIgnored(pos token.Pos) bool {
	return len(c.ignored) > 0 && c.ignored[c.lineOf(pos)]
}

// readIgnoreComments finds the lines that are silenced. A comment that silences nothing is not
// reported, so that a more precise release of the analyzer breaks nobody's build.
func (c *checker) readIgnoreComments() {
	for _, file := range c.pass.Files {
		for _, group := range file.Comments {
			for _, comment := range group.List {
				c.readIgnoreComment(file, comment)
			}
		}
	}
}

func (c *checker) readIgnoreComment(file *ast.File, comment *ast.Comment) {
	if !strings.HasPrefix(comment.Text, directive) {
		return
	}
	words := strings.Fields(comment.Text)
	if words[0] != directive {
		return
	}
	if len(words) == 1 {
		c.reportMissingReason(comment.Pos())
		return
	}
	covered := c.lineOf(comment.Pos())
	if !c.hasCode(file, covered) {
		covered.number++
	}
	c.ignored[covered] = true
}

// hasCode reports whether anything but a comment starts or ends on a line.
func (c *checker) hasCode(file *ast.File, l line) (found bool) {
	ast.Inspect(file, func(n ast.Node) bool {
		if _, isComment := n.(*ast.CommentGroup); n == nil || isComment {
			return false
		}
		found = found || c.lineOf(n.Pos()) == l || c.lineOf(n.End()-1) == l
		return !found
	})
	return found
}
