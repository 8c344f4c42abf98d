package proctuning

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestSupervised_SaysThatItServesLivesAndEnds(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("no supervisor listens like this there")
	}
	dir, err := os.MkdirTemp("", "notify") // t.TempDir may be longer than the name of a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "socket")
	heard, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer heard.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	t.Setenv("WATCHDOG_USEC", "2000")
	ctx, cancel := context.WithCancel(t.Context())
	probes, ended := 0, make(chan struct{})
	go func() {
		defer close(ended)
		Supervise(ctx, func() {
			probes++
			if probes == 2 {
				cancel()
			}
		})
	}()
	var words []string
	for buffer := make([]byte, 100); len(words) == 0 || words[len(words)-1] != "STOPPING=1"; {
		n, err := heard.Read(buffer)
		if err != nil {
			t.Fatal(err)
		}
		words = append(words, string(buffer[:n]))
	}
	<-ended
	if words[0] != "READY=1" || words[1] != "WATCHDOG=1" || words[2] != "WATCHDOG=1" || len(words) != probes+2 {
		t.Errorf("%d probes, and the supervisor heard %q", probes, words)
	}
}
