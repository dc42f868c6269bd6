//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// sendfiles measures what a catch-up fetch is compared with: a process that does nothing but send a
// cached file with sendfile. It is a process of its own, as a broker is, for its processor time to
// be read alike. There are two results: of readers that copy, /fetch, and of readers that drop in
// the kernel, /fetch-drop.
func sendfiles(ctx context.Context, args []string, out io.Writer) (err error) {
	f := flag.NewFlagSet("load sendfile", flag.ContinueOnError)
	dir := f.String("dir", os.TempDir(), "`folder` for the file")
	conns := f.Int("conns", 1, "connections")
	total := f.Int("bytes", 1<<30, "bytes to send, in all")
	if err := f.Parse(args); err != nil {
		return err
	}
	const fileSize = 256 << 20 // too much for the processor's caches
	path := filepath.Join(*dir, "sendfile")
	if err := os.WriteFile(path, bytes.Repeat([]byte("ottla's measure"), min(*total, fileSize)/15), 0o600); err != nil {
		return err
	}
	defer os.Remove(path)
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, "send", path)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() {
		stdin.Close()
		err = errors.Join(err, cmd.Wait())
	}()
	var address string
	if _, err := fmt.Fscanln(stdout, &address); err != nil {
		return fmt.Errorf("the sender says no address: %w", err)
	}
	m, err := newMeter([]int{cmd.Process.Pid})
	if err != nil {
		return err
	}
	for _, way := range []struct {
		name string
		read func(net.Conn, int) error
	}{{"", readCopied}, {"/fetch", readCopied}, {"/fetch-drop", readDropped}} {
		err := m.during(func() error {
			running := newRun(ctx)
			for range *conns {
				running.start(func(context.Context) error {
					c, err := net.Dial("tcp", address)
					if err != nil {
						return err
					}
					defer c.Close()
					_, err = c.Write(binary.BigEndian.AppendUint64(nil, uint64(*total / *conns)))
					return errors.Join(err, way.read(c, *total / *conns))
				})
			}
			return running.wait()
		})
		if err != nil {
			return err
		}
		if way.name == "" { // the first pass warms the file and the processes
			continue
		}
		r, err := m.result(int64(*total), 1)
		if err != nil {
			return err
		}
		r["cmd"] = "sendfile" + way.name
		if err := r.print(out, "", ""); err != nil {
			return err
		}
	}
	return nil
}

// sends is the sender. It prints its address and sends a file over and over to each connection, as
// many bytes as the connection asks for in eight bytes. It ends with its standard input.
func sends(_ context.Context, args []string, out io.Writer) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Fprintln(out, l.Addr())
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				if err := sendFile(c, strings.Join(args, " ")); err != nil {
					fmt.Fprintln(os.Stderr, err)
				}
			}()
		}
	}()
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

func sendFile(c net.Conn, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	var asked [8]byte
	if _, err := io.ReadFull(c, asked[:]); err != nil {
		return err
	}
	for left := int64(binary.BigEndian.Uint64(asked[:])); left > 0; left -= min(left, info.Size()) {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
		if _, err := io.CopyN(c, file, min(left, info.Size())); err != nil { // net uses sendfile
			return err
		}
	}
	return nil
}
