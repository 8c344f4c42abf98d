package filemap

import (
	"fmt"
	"os"
	"strings"
	"sync"
)

// jobLog writes one row for each finished command, in the format of GNU parallel's --joblog. A nil
// jobLog does nothing.
type jobLog struct {
	mu   sync.Mutex
	file *os.File
	host string
}

func openLog(path string) (*jobLog, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	l := &jobLog{file: file}
	l.host, _ = os.Hostname()
	if info, err := file.Stat(); err == nil && info.Size() == 0 {
		_, err = file.WriteString("Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n")
		return l, err
	}
	return l, nil
}

func (l *jobLog) add(number int, end exitStatus, command []string) {
	if l == nil {
		return
	}
	line := strings.NewReplacer("\n", " ", "\t", " ").Replace(shellJoin(command))
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(l.file, "%d\t%s\t%.3f\t%10.3f\t0\t%d\t%d\t%d\t%s\n",
		number, l.host, float64(end.Started.UnixMilli())/1000, end.Took.Seconds(),
		end.Printed, max(end.Code, 0), end.Signal, line)
}

func (l *jobLog) close() error {
	if l == nil {
		return nil
	}
	return l.file.Close()
}
