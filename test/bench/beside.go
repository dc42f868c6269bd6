//go:build linux

package main

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
)

// compress is a batch job that never ends. It compresses the log files of its folder on $1 cores,
// and syncs each round's output, as the kernel would after half a minute.
const compress = `n=0; while n=$((n+1)); do mkdir $n && ls *.log | xargs -P "$1" -I{} sh -c "gzip -c {} >$n/{}.gz" && sync $n/* || exit; done`

// beside measures a steady load alone, beside a batch job under `ottla beside`, and beside the
// same job on its own.
func (s *session) beside() {
	load := []string{"-rate", "20", "-time", s.duration(s.seconds * 4 / 3), "-topic", "t", "-partitions", "4", "-conns", "2"}
	s.measure("/alone", "produce", load...)
	job := []string{"sh", "-c", compress, "sh", strconv.Itoa(runtime.NumCPU())}
	for _, c := range []struct {
		suffix  string
		command []string
	}{{"", append([]string{s.cluster[0].binary, "beside", "--console", s.console, "--"}, job...)}, {"/plain", job}} {
		folder := filepath.Join(s.disk.volumes[0].mountPoint, "job", c.suffix)
		if err := writeLogFiles(folder, 2*runtime.NumCPU(), int(40e6*s.fraction)); err != nil {
			s.fail(c.suffix, "job", err)
			return
		}
		s.sync()
		cmd := exec.Command(c.command[0], c.command[1:]...)
		// In a session of its own, like a job that somebody starts beside a service.
		cmd.Dir, cmd.SysProcAttr = folder, &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM}
		if err := cmd.Start(); err != nil {
			s.fail(c.suffix, "job", err)
			return
		}
		s.measure(c.suffix, "produce", load...)
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) // if it has ended, the figures show it
		_ = cmd.Wait()                                      // it was ended
	}
}

// writeLogFiles makes a folder with files of so many bytes each, whose lines look like those of a
// web server.
func writeLogFiles(folder string, files, size int) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(1, 1))
	for i := range files {
		f, err := os.Create(filepath.Join(folder, fmt.Sprint(i, ".log")))
		if err != nil {
			return err
		}
		w := bufio.NewWriter(f)
		for written, n := 0, 0; written < size && err == nil; written += n {
			n, err = fmt.Fprintf(w, "%d GET /orders/%d?session=%016x 200 %d bytes in %d ms\n",
				1_800_000_000+written/10_000, random.IntN(1e6), random.Uint64(), random.IntN(1e5), random.IntN(300))
		}
		if err := errors.Join(err, w.Flush(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}
