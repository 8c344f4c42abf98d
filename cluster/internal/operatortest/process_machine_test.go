//go:build full && linux

package operatortest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// processMachine is a Machine with its own network namespace, and its own ext4 in a file.
type processMachine struct {
	id      string // also names its port of the bridge
	disk    string // the mount point
	host    string
	mounted bool
	holder  *exec.Cmd // keeps the namespace; nil while the machine is off
	node    *child.Process
}

func (m *processMachine) data() string  { return filepath.Join(m.disk, "data") }
func (m *processMachine) image() string { return m.disk + ".img" }
func (m *processMachine) log() string   { return m.disk + ".log" }

func (m *processMachine) logTail(bytes int) string {
	log, _ := os.ReadFile(m.log()) // a node that was never started has none
	return string(log[max(0, len(log)-bytes):])
}

func (m *processMachine) SetHost(host string) error {
	m.host = host
	return errors.Join(m.unplug(), m.Repair())
}

func (m *processMachine) Start(c Command) (err error) {
	args := []string{
		m.namespace(), *fanfold, "server", "--id", m.id, "--data", m.data(),
		"--api", c.Self.APIAddress, "--raft", c.Self.RaftAddress,
	}
	if c.Certificates != "" {
		args = append(args, "--tls", c.Certificates)
	} else {
		args = append(args, "--insecure")
	}
	if len(c.Peers) > 0 {
		args = append(args, "--peers", peersFlag(c.Peers))
	}
	if len(c.Join) > 0 {
		args = append(args, "--join", strings.Join(c.Join, ","))
	}
	if c.TrailingLogs > 0 {
		args = append(args, "--trailing-logs", fmt.Sprint(c.TrailingLogs))
		args = append(args, "--snapshot-threshold", fmt.Sprint(c.SnapshotThreshold))
	}
	m.node, err = child.StartExecutable("nsenter", m.id, m.log(), args...)
	return err
}

// Stop closes the node's input, because a signal would kill a process that has only just started.
func (m *processMachine) Stop() {
	go m.node.Stop(context.Background()) // Exited reports the outcome
}

func (m *processMachine) Exited() *Exit {
	if m.node.Running() {
		return nil
	}
	return &Exit{Code: m.node.ExitCode(), Reason: m.logTail(600)}
}

func (m *processMachine) Fail(kind FaultKind) error {
	switch kind {
	case Freeze:
		return ignoreExited(m.node.Freeze())
	case Cut:
		return script("ip link set " + m.id + " nomaster")
	case PowerLoss:
		err := m.unplug() // first, so that no reset gets out
		m.kill()
		return errors.Join(err, m.dropDisk())
	}
	m.kill()
	return nil
}

func (m *processMachine) kill() {
	if m.node != nil {
		m.node.Kill()
	}
}

func ignoreExited(err error) error {
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

func (m *processMachine) Repair() error {
	if err := errors.Join(m.mount(), m.plug()); err != nil {
		return err
	}
	if m.node != nil {
		if err := ignoreExited(m.node.Thaw()); err != nil {
			return err
		}
	}
	return script("ip link set " + m.id + " master " + bridge + " up")
}

func (m *processMachine) Erase() error {
	return errors.Join(os.RemoveAll(m.data()), execute(exec.Command("sync", "--file-system", m.disk)))
}

func (m *processMachine) namespace() string {
	return fmt.Sprintf("--net=/proc/%d/ns/net", m.holder.Process.Pid)
}

// plug gives a machine that is off a new network stack, which knows no earlier connection.
func (m *processMachine) plug() error {
	if m.holder != nil {
		return nil
	}
	holder := exec.Command("cat")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if _, err := holder.StdinPipe(); err != nil { // so that it ends with the test
		return err
	}
	if err := holder.Start(); err != nil {
		return err
	}
	m.holder = holder
	inside := "nsenter " + m.namespace() + " "
	hardware := append(net.HardwareAddr{2, 0}, net.ParseIP(m.host).To4()...) // the others have it cached
	return script(
		fmt.Sprintf("ip link add %s type veth peer name eth0 address %s netns %d", m.id, hardware, holder.Process.Pid),
		fmt.Sprintf("tc qdisc add dev %s root tbf rate %dbps burst 64k latency 50ms", m.id, linkBandwidth),
		inside+"ip address add "+m.host+"/24 dev eth0",
		inside+"ip link set lo up",
		inside+"ip link set eth0 up")
}

func (m *processMachine) unplug() error {
	if m.holder == nil {
		return nil
	}
	err := errors.Join(script("ip link delete "+m.id), m.holder.Process.Kill())
	_ = m.holder.Wait() // reports the signal
	m.holder = nil
	return err
}

func (m *processMachine) format() error {
	if err := os.Mkdir(m.disk, 0o700); err != nil || !*ext4 {
		return err
	}
	return execute(exec.Command("mkfs.ext4", "-q", m.image(), "2G"))
}

func (m *processMachine) mount() error {
	if m.mounted || !*ext4 {
		return nil
	}
	err := execute(exec.Command("mount", "-o", "loop", m.image(), m.disk))
	m.mounted = err == nil
	return err
}

// EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH stops a file system without writing anything.
const (
	ext4Shutdown   = 0x8004587d
	ext4NoLogFlush = 2
)

// dropDisk unmounts the disk without its unsynced writes.
func (m *processMachine) dropDisk() error {
	if !m.mounted {
		return nil
	}
	root, err := unix.Open(m.disk, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	m.mounted = false
	return errors.Join(m.shutDown(root), unix.Close(root), execute(exec.Command("umount", m.disk)))
}

func (m *processMachine) shutDown(root int) error {
	var own, outer unix.Stat_t
	if err := errors.Join(unix.Fstat(root, &own), unix.Stat(filepath.Dir(m.disk), &outer)); err != nil {
		return err
	}
	if own.Dev == outer.Dev { // it would stop the file system of the test itself
		return fmt.Errorf("%s is not a mount point", m.disk)
	}
	return unix.IoctlSetPointerInt(root, ext4Shutdown, ext4NoLogFlush)
}
