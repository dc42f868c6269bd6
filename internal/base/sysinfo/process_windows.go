package sysinfo

import (
	"time"

	"golang.org/x/sys/windows"
)

// processTime returns the CPU time that this process has used.
func processTime() time.Duration {
	var created, ended, kernel, user windows.Filetime
	if err := windows.GetProcessTimes(windows.CurrentProcess(), &created, &ended, &kernel, &user); err != nil {
		return 0 // only a wrong handle is an error
	}
	span := func(t windows.Filetime) time.Duration { // in units of 100 ns
		return time.Duration(int64(t.HighDateTime)<<32+int64(t.LowDateTime)) * 100
	}
	return span(kernel) + span(user)
}
