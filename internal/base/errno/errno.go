// Package errno recognizes the errors of system calls on every operating system.
//
// On Windows, package syscall has constants such as ENOSPC and ECONNREFUSED, but no call returns
// them. So errors.Is(err, syscall.ENOSPC) compiles there, and is false on a full disk.
package errno

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
)

// Is reports whether err wraps one of the POSIX errors, or its counterpart on this system.
func Is(err error, posix ...syscall.Errno) bool { return isOn(runtime.GOOS, err, posix) }

func isOn(system string, err error, posix []syscall.Errno) bool {
	if err == nil {
		return false
	}
	wraps := func(e syscall.Errno) bool { return errors.Is(err, e) }
	for _, e := range posix {
		if wraps(e) || system == "windows" && slices.ContainsFunc(onWindows[e], wraps) {
			return true
		}
	}
	return false
}

// onWindows has what Windows returns in place of a POSIX error. Source: Microsoft's "System Error
// Codes" and "Windows Sockets Error Codes".
var onWindows = map[syscall.Errno][]syscall.Errno{
	syscall.EACCES:        {5, 10013},         // ERROR_ACCESS_DENIED, WSAEACCES
	syscall.EADDRINUSE:    {10048},            // WSAEADDRINUSE
	syscall.EADDRNOTAVAIL: {10049},            // WSAEADDRNOTAVAIL
	syscall.ECONNREFUSED:  {1225, 10061},      // ERROR_CONNECTION_REFUSED, WSAECONNREFUSED
	syscall.ECONNRESET:    {64, 10053, 10054}, // ERROR_NETNAME_DELETED, WSAECONNABORTED, WSAECONNRESET
	syscall.EDQUOT:        {1295},             // ERROR_DISK_QUOTA_EXCEEDED
	syscall.EIO:           {23, 30, 1117},     // ERROR_CRC, ERROR_READ_FAULT, ERROR_IO_DEVICE
	syscall.EMFILE:        {4, 10024},         // ERROR_TOO_MANY_OPEN_FILES, WSAEMFILE
	syscall.ENOMEM:        {8, 14, 1450},      // ERROR_NOT_ENOUGH_MEMORY, …OUTOFMEMORY, …NO_SYSTEM_RESOURCES
	syscall.ENOSPC:        {39, 112},          // ERROR_HANDLE_DISK_FULL, ERROR_DISK_FULL
	syscall.EPIPE:         {109, 232},         // ERROR_BROKEN_PIPE, ERROR_NO_DATA
}
