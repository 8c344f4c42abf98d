package exectask

import (
	"os/exec"
	"unsafe"

	"golang.org/x/sys/windows"
)

// runGroup implements RunGroup with a job object, which kills the command's descendants when it is
// closed or the worker exits. Windows cannot ask a program without a window to stop, so
// cancellation kills the command immediately.
func runGroup(cmd *exec.Cmd, onCancel, onExit func()) error {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return err
	}
	defer func() { _ = windows.CloseHandle(job) }() // kills the remaining processes
	limits := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
		BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE},
	}
	if _, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits))); err != nil {
		return err
	}
	cmd.Cancel = func() error {
		onCancel()
		_ = windows.TerminateJobObject(job, 1)
		return cmd.Process.Kill()
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, uint32(cmd.Process.Pid)); err == nil {
		_ = windows.AssignProcessToJobObject(job, process) // harmless to fail if the process has exited
		_ = windows.CloseHandle(process)
	}
	defer onExit()
	return cmd.Wait()
}
