package progress

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

var drawnBar = regexp.MustCompile(`(?m)^(\w+ \w+) +[█░]+ +(\d+)/(\d+)  ([A-Z]+)$`)

// The progress bars in the README must be those that the demo draws.
func TestReadme_ShowsWhatATerminalDoes(t *testing.T) {
	page, err := os.ReadFile("../../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	bars := drawnBar.FindAllStringSubmatch(string(page), -1)
	if len(bars) == 0 {
		t.Error("README.md has no picture of a run")
	}
	for _, m := range bars {
		done, _ := strconv.ParseUint(m[2], 10, 64)
		total, _ := strconv.ParseUint(m[3], 10, 64)
		if want := (Bar{Label: m[1], State: m[4], Done: done, Total: total}).render(defaultWidth, false); m[0] != want {
			t.Errorf("the README shows\n%s\nand a terminal\n%s", m[0], want)
		}
	}
}
