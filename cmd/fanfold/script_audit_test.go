package main

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// address: sets $FANFOLD_ADDR to a free port.
func scriptAddress(ts *testscript.TestScript, neg bool, args []string) {
	ports, err := devPorts()
	ts.Check(err)
	ts.Setenv("FANFOLD_ADDR", ports[0])
}

// devPorts returns five consecutive addresses. `dev --nodes 3` takes the third and the fifth by
// itself, so no other test may get them.
func devPorts() ([]string, error) {
	for {
		ports, err := child.Ports(5)
		if err != nil || netip.MustParseAddrPort(ports[4]).Port() == netip.MustParseAddrPort(ports[0]).Port()+4 {
			return ports, err
		}
	}
}

// spike CHART: clicks on the tallest bar of the chart with that title, with the mouse.
func scriptSpike(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	// The chart's script runs only when the page has loaded, and a live update between pressing and
	// releasing the button would replace the chart.
	b.until(ts, "the page does not load", "document.readyState", func(got string) bool { return got == "complete" })
	_, err := b.eval(`document.getElementById("live").click()`)
	ts.Check(err)
	var at struct{ X, Y float64 }
	b.until(ts, "the chart "+args[0]+" has no bar", fmt.Sprintf(`(() => {
		const svg = document.querySelector('.chart svg[aria-label^=%q]');
		svg.scrollIntoView({ block: "center" });
		const [tallest] = [...svg.querySelector(".bars").getAttribute("d").matchAll(/M(\d+) 100V([\d.]+)/g)].sort((a, b) => a[2] - b[2]);
		const box = svg.getBoundingClientRect();
		return JSON.stringify({ x: box.left + (Number(tallest[1]) + 0.5) / svg.viewBox.baseVal.width * box.width, y: box.bottom - 2 });
	})()`, args[0]), func(got string) bool { return json.Unmarshal([]byte(got), &at) == nil })
	for _, kind := range []string{"mousePressed", "mouseReleased"} {
		ts.Check(b.call("Input.dispatchMouseEvent",
			map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1}, new(any)))
	}
}

// audit NAME: checks the open page in both themes, wide and at 400 pixels: it must not scroll
// sideways, and axe must find no violation. $FANFOLD_AXE names axe.min.js.
// Screenshots go to the directory $FANFOLD_SCREENSHOTS, if that is set.
func scriptAudit(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	axe, err := os.ReadFile(os.Getenv("FANFOLD_AXE"))
	ts.Check(err)
	b.until(ts, "the page does not load", "document.readyState", func(got string) bool { return got == "complete" })
	// Live updates would replace the elements that axe inspects.
	_, err = b.eval(string(axe) + `; document.getElementById("live")?.click()`)
	ts.Check(err)
	var report string
	for _, look := range []struct {
		width int
		theme string
	}{{400, "light"}, {400, "dark"}, {1360, "dark"}, {1360, "light"}} {
		name := fmt.Sprintf("%s-%s-%d", args[0], look.theme, look.width)
		b.resize(ts, look.width)
		ts.Check(b.call("Emulation.setEmulatedMedia",
			map[string]any{
				"features": []any{map[string]string{"name": "prefers-color-scheme", "value": look.theme}},
			}, new(any)))
		if dir := os.Getenv("FANFOLD_SCREENSHOTS"); dir != "" {
			var shot struct{ Data []byte }
			ts.Check(b.call("Page.captureScreenshot", map[string]any{"captureBeyondViewport": true}, &shot))
			ts.Check(os.WriteFile(filepath.Join(dir, name+".png"), shot.Data, 0o644))
		}
		problems, err := b.eval(`axe.run({ resultTypes: ["violations"] }).then((r) => [
			...r.violations.map((v) => v.id + ": " + v.nodes.slice(0, 3).map((n) => n.html.slice(0, 150) + " " + n.failureSummary).join("\n")),
			...(document.documentElement.scrollWidth > innerWidth ? ["the page is wider than the window"] : []),
		].join("\n"))`)
		ts.Check(err)
		if problems != "" {
			report += name + ":\n" + problems + "\n"
		}
	}
	_, err = b.eval(`document.getElementById("live")?.click()`)
	ts.Check(err)
	if report != "" {
		ts.Fatalf("%s", report)
	}
}

func (b *browser) resize(ts *testscript.TestScript, width int) {
	ts.Check(b.call("Emulation.setDeviceMetricsOverride",
		map[string]any{"width": width, "height": 860, "deviceScaleFactor": 1, "mobile": false}, new(any)))
}

// follow PAGE: opens the first link to a page, whatever its text.
func scriptFollow(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	script := fmt.Sprintf(`document.querySelector('main a[href^="%s?"]').getAttribute("href")`, args[0])
	b.until(ts, "there is no link to "+args[0], script, func(got string) bool {
		args[0] = got
		return true
	})
	scriptOpen(ts, false, args)
}
