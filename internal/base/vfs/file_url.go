package vfs

import (
	"net/url"
	"runtime"
	"strings"
)

// PathOfURL returns the path that a URL of the scheme file names. On Windows, file:///C:/data is
// C:\data. As in Java, file:data is a relative path. The host is ignored.
func PathOfURL(u *url.URL) string { return pathOfURL(runtime.GOOS, u) }

func pathOfURL(system string, u *url.URL) string {
	path := u.Path
	if unescaped, err := url.PathUnescape(u.Opaque); path == "" && err == nil {
		path = unescaped
	}
	if system != "windows" {
		return path
	}
	if len(path) >= 3 && path[0] == '/' && path[2] == ':' { // a drive letter (RFC 8089, E.2)
		path = path[1:]
	}
	return strings.ReplaceAll(path, "/", `\`)
}
