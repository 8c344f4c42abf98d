package main

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/sdk"
)

// browser is a headless Chromium, controlled through a pipe.
type browser struct {
	to      *os.File
	from    *bufio.Reader
	session string
	calls   int
}

// scriptBrowser starts a browser for the commands below. Scripts that use it begin with
// [!exec:chromium] skip.
func scriptBrowser(ts *testscript.TestScript, neg bool, args []string) {
	orders, to, err := os.Pipe()
	ts.Check(err)
	from, answers, err := os.Pipe()
	ts.Check(err)
	cmd := exec.Command("chromium", "--headless=new", "--no-sandbox", "--disable-gpu", "--hide-scrollbars",
		"--disable-background-networking",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--remote-debugging-pipe",
		"--user-data-dir="+ts.MkAbs("chromium"), "about:blank")
	cmd.ExtraFiles = []*os.File{orders, answers} // 3 and 4
	ts.Check(cmd.Start())
	ts.Check(errors.Join(orders.Close(), answers.Close()))
	ts.Defer(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		_ = to.Close()
		_ = from.Close()
	})
	ts.Check(from.SetReadDeadline(time.Now().Add(20 * time.Minute)))
	b := &browser{to: to, from: bufio.NewReader(from)}
	var target struct{ TargetID string }
	ts.Check(b.call("Target.createTarget", map[string]any{"url": "about:blank"}, &target))
	var session struct{ SessionID string }
	ts.Check(b.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &session))
	b.session = session.SessionID
	b.resize(ts, 1360)
	*ts.Value("browser").(*browser) = *b
}

// call makes one call of the DevTools protocol. It ignores events.
func (b *browser) call(method string, params map[string]any, result any) error {
	b.calls++
	order := map[string]any{"id": b.calls, "method": method, "params": params}
	if b.session != "" {
		order["sessionId"] = b.session
	}
	data, err := json.Marshal(order)
	if err != nil {
		return err
	}
	if _, err := b.to.Write(append(data, 0)); err != nil {
		return err
	}
	for {
		data, err := b.from.ReadBytes(0)
		if err != nil {
			return fmt.Errorf("the browser has gone: %w", err)
		}
		var answer struct {
			ID     int
			Result json.RawMessage
			Error  *struct{ Message string }
		}
		if err := json.Unmarshal(data[:len(data)-1], &answer); err != nil {
			return err
		}
		switch {
		case answer.ID != b.calls:
		case answer.Error != nil:
			return fmt.Errorf("%s: %s", method, answer.Error.Message)
		default:
			return json.Unmarshal(answer.Result, result)
		}
	}
}

// eval runs a script in the page, and returns its result as text.
func (b *browser) eval(script string) (string, error) {
	var out struct {
		Result           struct{ Value any }
		ExceptionDetails *struct{ Text string }
	}
	if err := b.call("Runtime.evaluate", map[string]any{"expression": script, "returnByValue": true, "awaitPromise": true}, &out); err != nil {
		return "", err
	}
	if out.ExceptionDetails != nil {
		return "", errors.New(out.ExceptionDetails.Text)
	}
	return fmt.Sprint(out.Result.Value), nil
}

// until polls the page until ok accepts the script's result. The page updates itself, and may be
// navigating.
func (b *browser) until(ts *testscript.TestScript, what, script string, ok func(string) bool) {
	var last string
	for end := time.Now().Add(45 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if got, err := b.eval(script); err == nil {
			last = got
			if ok(got) {
				return
			}
		}
	}
	ts.Fatalf("%s; the page has:\n%s", what, last)
}

func dashboardURL(ts *testscript.TestScript) string {
	return cmp.Or(ts.Getenv("DASHBOARD"), "http://"+ts.Getenv("FANFOLD_ADDR")+"/ui/")
}

// open PAGE: opens a page of the dashboard.
func scriptOpen(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	address := dashboardURL(ts) + args[0]
	ts.Check(b.call("Page.navigate", map[string]any{"url": address}, new(any)))
	b.until(ts, "it does not open "+address, `document.readyState + " " + location.href`,
		func(got string) bool { return got == "complete "+address })
}

// [!] sees REGEXP [SELECTOR]: waits until the page, or one of its elements, contains a text or,
// with !, until it does not.
func scriptSees(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	want := regexp.MustCompile(args[0])
	selector := "main"
	if len(args) > 1 {
		selector = args[1]
	}
	b.until(ts, fmt.Sprintf("it does not come to %q (not: %t)", args[0], neg),
		fmt.Sprintf("document.querySelector(%q).innerText", selector),
		func(got string) bool { return want.MatchString(got) != neg })
}

// drawn: waits until the page's canvas has been drawn on.
func scriptDrawn(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	b.until(ts, "nothing is drawn", `(() => {
		const canvas = document.querySelector("main canvas");
		const data = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data;
		return new Set(new Uint32Array(data.buffer)).size > 2 ? "drawn" : "blank";
	})()`, func(got string) bool { return got == "drawn" })
}

// press TEXT: clicks the first visible link or button with that text or label. A step in a graph
// is labeled "NAME: STATE". Navigation may lose the script's result, so the click is also recorded
// in sessionStorage. If the click loads a page, press waits for it: another click would cancel a
// form that has not been sent yet.
func scriptPress(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	text, err := json.Marshal(args[0])
	ts.Check(err)
	b.until(ts, "nothing says "+args[0], `(() => {
		const press = "`+strconv.Itoa(b.calls)+`";
		if (sessionStorage.getItem("pressed") === press) return window.leftBy === press || document.readyState !== "complete" ? "loading" : "pressed";
		const found = [...document.querySelectorAll("main a, main button, main summary, .user button")]
			.find((e) => e.checkVisibility() && [e.innerText?.trim(), e.ariaLabel, e.querySelector("title")?.textContent].includes(`+string(text)+`));
		if (found) {
			sessionStorage.setItem("pressed", press);
			addEventListener("submit", (e) => { if (!e.defaultPrevented) window.leftBy = press; });
			navigation.addEventListener("navigate", (e) => { if (!e.destination.sameDocument) window.leftBy = press; });
			found.dispatchEvent(new MouseEvent("click", { bubbles: true, cancelable: true }));
		}
		return found ? "clicked" : document.querySelector("main").innerText;
	})()`, func(got string) bool { return got == "pressed" })
}

// twice TEXT: sends the form of a button twice at once, as a double click does over a slow link if
// the page's script does not stop it, and then reloads the page that both responses lead to.
func scriptTwice(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	to, err := b.eval(fmt.Sprintf(`(async () => {
		const button = [...document.querySelectorAll("main button")].find((e) => e.innerText.trim() === %q);
		const send = () => fetch("do", { method: "POST", body: new URLSearchParams(new FormData(button.form, button)) });
		const both = await Promise.all([send(), send()]);
		return both.every((r) => r.ok && r.url === both[0].url) ? both[0].url : both[0].status + " " + both[1].status;
	})()`, args[0]))
	ts.Check(err)
	_, page, ok := strings.Cut(to, "/ui/")
	if !ok {
		ts.Fatalf("the two responses have the statuses %s", to)
	}
	scriptOpen(ts, false, []string{page})
}

// filled NAME TEXT: waits until a field has a value.
func scriptFilled(ts *testscript.TestScript, neg bool, args []string) {
	ts.Value("browser").(*browser).until(ts, args[0]+" does not hold "+args[1],
		fmt.Sprintf("document.getElementsByName(%q)[0].value", args[0]), func(got string) bool { return got == args[1] })
}

// bearer TOKEN: makes the browser send a token with every request.
func scriptBearer(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	ts.Check(b.call("Network.enable", map[string]any{}, new(any)))
	headers := map[string]any{"Authorization": "Bearer " + args[0]}
	ts.Check(b.call("Network.setExtraHTTPHeaders", map[string]any{"headers": headers}, new(any)))
}

// types NAME TEXT: fills in a field.
func scriptTypes(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	texts, err := json.Marshal(args)
	ts.Check(err)
	b.until(ts, "there is no field "+args[0], `(([name, text]) => {
		const field = [...document.getElementsByName(name)].find((e) => e.checkVisibility());
		if (field) field.value = text;
		return field ? "typed" : "no field";
	})(`+strings.TrimSpace(string(texts))+`)`, func(got string) bool { return got == "typed" })
}

// checks NAME: clicks on the first check box with that name.
func scriptChecks(ts *testscript.TestScript, neg bool, args []string) {
	b := ts.Value("browser").(*browser)
	b.until(ts, "there is no check box "+args[0], `document.getElementsByName("`+args[0]+`")[0].click()`,
		func(string) bool { return true })
}

// decoder JSON: serves a decoder for the node's pages at $DECODER; $SEALED is the document as its
// codec stores it.
func scriptDecoder(ts *testscript.TestScript, neg bool, args []string) {
	codec, err := sdk.NewAESGCM("k1", map[string][]byte{"k1": bytes.Repeat([]byte{1}, 32)})
	ts.Check(err)
	server := httptest.NewServer(sdk.NewDecoder(codec, "http://"+ts.Getenv("FANFOLD_ADDR")))
	ts.Defer(server.Close)
	ts.Setenv("DECODER", server.URL)
	sealed, err := codec.Encode([]byte(args[0]), nil)
	ts.Check(err)
	text, err := json.Marshal(sealed)
	ts.Check(err)
	ts.Setenv("SEALED", string(text))
}
