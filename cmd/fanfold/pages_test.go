package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

var (
	printedID   = regexp.MustCompile(`\b[0-9A-HJKMNP-TV-Z]{26}\b`)
	placeholder = regexp.MustCompile(`^(ID|BATCH|DELIVERY|PAYOUT|ORDER|ORIGINAL|START|END)$`)
	varies      = regexp.MustCompile(`leader\b|follower\b|whsec_\S+|\b[0-9A-HJKMNP-TV-Z]{26}\b|\d+(?:ms|s)?\b|\d+|\s{2,}`)
	appliedRow  = regexp.MustCompile(` true +\d`) // a reachable node that has applied an entry
	aside       = regexp.MustCompile(`\s{2,}.*$|\s#.*$`)
	savedJSON   = regexp.MustCompile("(?s)`(\\w+\\.json)`:\n\n```json\n(.*?)```") // a file that the reader saves
)

// pageScript converts the commands of a page to a script. If transcripts is set, it includes only
// the commands in transcripts.
func pageScript(page string, transcripts bool) (script string, commands int) {
	var b strings.Builder
	shown := false // the next lines are a command's output
	call := ""     // a curl command with an unclosed quote
	peers := ""    // the nodes of the next fanfold server
	for line := range strings.Lines(page) {
		line, indented := strings.CutPrefix(strings.TrimRight(line, "\r\n"), "    ")
		command, transcript := strings.CutPrefix(line, "$ ")
		switch {
		case call != "" || (indented && strings.HasPrefix(line, "curl ")):
			call += " " + strings.TrimSpace(line)
			if strings.Count(call, "'")%2 == 0 {
				fmt.Fprintf(&b, "%s\n", strings.TrimSpace(scriptCommand(call)))
				call = ""
				commands++
			}
		case !indented || line == "":
			shown = false
		case strings.HasPrefix(line, "PEERS="):
			peers = strings.TrimPrefix(line, "PEERS=")
		case peers != "" && strings.HasPrefix(line, "fanfold server "):
			fmt.Fprintf(&b, "servers '%s'%s\n", peers, strings.ReplaceAll(scriptCommand(line), "'$PEERS'", "PEERS"))
			commands++
		case strings.HasPrefix(command, "fanfold dev"), strings.HasPrefix(command, "fanfold server"):
			shown = false // the script's node replaces it
		case strings.HasPrefix(command, "fanfold bench "):
			shown = false // it would starve other tests for minutes; testdata/full/bench.txt has short runs
		case strings.HasPrefix(command, "fanfold worker exec "), strings.HasPrefix(command, "fanfold worker watch "):
			fmt.Fprintf(&b, "exec%s &\n", scriptCommand(command)) // until the page ends
			commands++
		case strings.HasPrefix(command, "fanfold ") && (transcript || !transcripts), transcript && strings.HasPrefix(command, "go run ./"):
			shown = transcript
			commands++
			fmt.Fprintf(&b, "page%s\n", scriptCommand(aside.ReplaceAllString(command, "")))
		case shown:
			fmt.Fprintf(&b, "shows '%s'\n", strings.ReplaceAll(pattern(line), "'", "''"))
		}
	}
	return b.String(), commands
}

// scriptCommand converts a shell command to testscript's quoting.
func scriptCommand(command string) string {
	var b, word strings.Builder
	quote, quoted := rune(0), false
	end := func() {
		if w := word.String(); w != "" || quoted {
			switch {
			case placeholder.MatchString(w):
				w = "$" + w
			case printedID.MatchString(w):
				w = "$ID"
			default:
				w = "'" + strings.ReplaceAll(w, "'", "''") + "'"
			}
			b.WriteString(" " + w)
		}
		word.Reset()
		quoted = false
	}
	for _, r := range command {
		switch {
		case r == quote:
			quote = 0
		case quote == 0 && (r == '\'' || r == '"'):
			quote, quoted = r, true
		case quote == 0 && r == ' ':
			end()
		default:
			word.WriteRune(r)
		}
	}
	end()
	return b.String()
}

// pattern converts a transcript line to a regular expression. IDs, secrets, numbers and column
// widths vary between runs.
func pattern(line string) string {
	var b strings.Builder
	last := 0
	for _, at := range varies.FindAllStringIndex(line, -1) {
		b.WriteString(regexp.QuoteMeta(line[last:at[0]]))
		switch text := line[at[0]:at[1]]; {
		case strings.HasPrefix(text, "whsec_"):
			b.WriteString(`whsec_\S+`)
		case text == "leader", text == "follower":
			b.WriteString(`(?:leader|follower)`)
		case strings.TrimSpace(text) == "":
			b.WriteString(`\s+`)
		case printedID.MatchString(text):
			b.WriteString(`[0-9A-Z]{26}`)
		default:
			b.WriteString(`[0-9.]+(?:ms|s)?`)
		}
		last = at[1]
	}
	return `(?m)^` + b.String() + regexp.QuoteMeta(line[last:]) + `\s*$`
}

// page COMMAND...: runs a command of a page, which must succeed, and saves the ID that it prints.
func scriptPage(ts *testscript.TestScript, neg bool, args []string) {
	if args[0] == "go" { // run in the checkout, with the user's build cache
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = filepath.Join("..", "..")
		cmd.Env = append(child.BuildEnv(), "FANFOLD_ADDR="+ts.Getenv("FANFOLD_ADDR"))
		out, err := cmd.CombinedOutput()
		if err != nil {
			ts.Fatalf("%v\n%s", err, out)
		}
		_, err = ts.Stdout().Write(out)
		ts.Check(err)
		return
	}
	ts.Check(ts.Exec(args[0], args[1:]...))
	id := printedID.FindString(ts.ReadFile("stdout"))
	switch command := strings.Join(args[1:min(3, len(args))], " "); {
	case id == "":
	case command == "batch create":
		ts.Setenv("BATCH", id)
	case command == "job list", args[1] == "submit":
		ts.Setenv("ID", id)
	}
}

// peers N: finds free ports for the nodes n1 to nN, as $RAFT1, $API1 and so on, $PEERS and
// $FANFOLD_ADDR.
func scriptPeers(ts *testscript.TestScript, _ bool, args []string) {
	n := mustInt(ts, args[0])
	ports, err := child.Ports(2 * n)
	ts.Check(err)
	var peers []string
	for i := range n {
		ts.Setenv(fmt.Sprint("API", i+1), ports[i])
		ts.Setenv(fmt.Sprint("RAFT", i+1), ports[n+i])
		peers = append(peers, fmt.Sprintf("n%d=%s/%s", i+1, ports[n+i], ports[i]))
	}
	ts.Setenv("PEERS", strings.Join(peers, ","))
	ts.Setenv("FANFOLD_ADDR", strings.Join(ports[:n], ","))
}

// servers PEERS COMMAND...: starts every peer the way COMMAND starts the first, on free ports and
// with data in $WORK. It waits until the first reaches all others, and sets $FANFOLD_ALL to their
// addresses.
func scriptServers(ts *testscript.TestScript, _ bool, args []string) {
	// Another process may take a port between its choice and the start of its node.
	for range 3 {
		if startServers(ts, args) {
			return
		}
	}
	ts.Fatalf("other processes keep taking the nodes' ports")
}

// startServers returns false, and leaves no node or data behind, if a port was taken.
func startServers(ts *testscript.TestScript, args []string) bool {
	page := strings.Split(args[0], ",")
	ports, err := child.Ports(2 * len(page))
	ts.Check(err)
	var here, all []string
	for i := range page {
		id, addresses, _ := strings.Cut(page[i], "=")
		raft, api, _ := strings.Cut(addresses, "/")
		page[i] = id + " " + raft + " " + api
		here = append(here, id+"="+ports[2*i]+"/"+ports[2*i+1])
	}
	first := strings.Fields(page[0])
	status := []string{"cluster", "status"}
	if slices.Contains(args, "--secret-file") {
		status = append(status, "--secret-file", ts.MkAbs("secret"))
	}
	var stops []func()
	exited := make(chan string, len(page)) // what a node has logged
	for i := range page {
		own := strings.NewReplacer(first[0], strings.Fields(page[i])[0], first[1], ports[2*i], first[2], ports[2*i+1],
			"/var/lib/fanfold", ts.MkAbs(strings.Fields(page[i])[0]), "PEERS", strings.Join(here, ","),
			"/etc/fanfold/secret", ts.MkAbs("secret"))
		var command []string
		for _, arg := range args[2:] {
			if !strings.HasPrefix(arg, "--") {
				arg = own.Replace(arg)
			}
			command = append(command, arg)
		}
		cmd := exec.Command(fanfold(ts), command...)
		var log strings.Builder
		cmd.Stderr = &log
		ts.Check(cmd.Start())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = cmd.Wait()
			exited <- log.String()
		}()
		stop := func() {
			_ = cmd.Process.Kill()
			<-ended
		}
		stops = append(stops, stop)
		ts.Defer(stop)
		ts.Value("servers").(map[string]*os.Process)[ports[2*i+1]] = cmd.Process
		all = append(all, ports[2*i+1])
	}
	ts.Setenv("FANFOLD_ADDR", ports[1])
	ts.Setenv("FANFOLD_RAFT", ports[0])
	ts.Setenv("FANFOLD_PEERS", strings.Join(here, ","))
	ts.Setenv("FANFOLD_ALL", strings.Join(all, ","))
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if ts.Exec("fanfold", status...) == nil && len(appliedRow.FindAllString(ts.ReadFile("stdout"), -1)) == len(page) {
			return true
		}
		select {
		case log := <-exited:
			if !strings.Contains(log, "address already in use") {
				ts.Fatalf("a node has exited:\n%s", log)
			}
			for i, stop := range stops {
				stop()
				ts.Check(os.RemoveAll(ts.MkAbs(strings.Fields(page[i])[0])))
			}
			return false
		default:
		}
	}
	ts.Fatalf("the nodes do not find each other")
	return false
}

// crash [ADDRESS|all]: kills the node at an address, all nodes, or the one that serves the browser's page.
func scriptCrash(ts *testscript.TestScript, neg bool, args []string) {
	at := strings.Join(args, "")
	if at == "all" {
		for _, node := range ts.Value("servers").(map[string]*os.Process) {
			ts.Check(node.Kill())
		}
		return
	}
	if at == "" {
		var err error
		at, err = ts.Value("browser").(*browser).eval("location.host")
		ts.Check(err)
	}
	node := ts.Value("servers").(map[string]*os.Process)[at]
	if node == nil {
		ts.Fatalf("the command servers has started no node at %s", at)
	}
	ts.Check(node.Kill())
}

// curl -H HEADER ADDRESS -d BODY: posts to the node of the script, whatever port the page names.
func scriptCurl(ts *testscript.TestScript, neg bool, args []string) {
	if neg {
		ts.Fatalf("curl cannot be negated")
	}
	_, err := io.WriteString(ts.Stdout(), curl(ts, args))
	ts.Check(err)
}

// curl returns the output of that command.
func curl(ts *testscript.TestScript, args []string) string {
	if len(args) != 5 || args[0] != "-H" || args[3] != "-d" {
		ts.Fatalf("usage: curl -H HEADER ADDRESS -d BODY")
	}
	_, contentType, _ := strings.Cut(args[1], ": ")
	_, path, _ := strings.Cut(args[2], "/")
	ts.Check(ts.Exec("fanfold", "queue", "list")) // unlike curl, this waits for a ready leader
	res, err := http.Post("http://"+ts.Getenv("FANFOLD_ADDR")+"/"+path, contentType, strings.NewReader(args[4]))
	ts.Check(err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	ts.Check(err)
	if res.StatusCode != http.StatusOK || strings.Contains(string(body), `"error"`) {
		ts.Fatalf("answered %d: %s", res.StatusCode, body)
	}
	return string(body)
}

// shows PATTERN: the last command printed a matching line, on stdout or stderr.
func scriptShows(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: shows PATTERN")
	}
	if out := ts.ReadFile("stdout") + ts.ReadFile("stderr"); !regexp.MustCompile(args[0]).MatchString(out) {
		ts.Fatalf("the page shows a line that no line of this is like:\n%s", out)
	}
}
