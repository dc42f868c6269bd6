package colocate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMain is also the program that TestKilled kills.
func TestMain(m *testing.M) {
	if group, ok := os.LookupEnv("BESIDE_TEST_GROUP"); ok {
		j, err := start(Options{Command: []string{"sh", "-c", "sleep 600 & wait"}}, group)
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		j.freeze(true)
		fmt.Println(j.cmd.Process.Pid)
		select {}
	}
	os.Exit(m.Run())
}

// groups returns what start can be called with here: without a control group, and with one if that
// is possible.
func groups(t *testing.T) map[string]string {
	groups := map[string]string{"signals": ""}
	if group := makeGroup(); group != "" {
		groups["control group"] = group
	}
	return groups
}

// stat returns a field of /proc/PID/stat behind the name, from 3 on, or "" if there is no such
// process.
func stat(pid string, field int) string {
	b, _ := os.ReadFile("/proc/" + pid + "/stat")
	_, rest, _ := strings.Cut(string(b), ") ")
	if fields := strings.Fields(rest); len(fields) > field-3 {
		return fields[field-3]
	}
	return ""
}

// TestFreeze: a frozen job uses no CPU time, also where its children have a session of their own if
// there is a control group, and it goes on after.
func TestFreeze(t *testing.T) {
	for name, group := range groups(t) {
		t.Run(name, func(t *testing.T) {
			command := "while :; do :; done"
			if group != "" {
				command = "setsid sh -c '" + command + "'"
			}
			j, err := start(Options{Command: []string{"sh", "-c", "trap : TERM; " + command}}, group)
			if err != nil {
				t.Fatal(err)
			}
			defer j.close()
			defer j.wait()
			defer j.freeze(false)
			defer j.signal(syscall.SIGKILL)
			used := func() (ticks int) {
				for _, pid := range members(t, j) {
					user, _ := strconv.Atoi(stat(pid, 14))
					ticks += user
				}
				return ticks
			}
			await(t, "the job works", func() bool { return used() > 0 })
			if policy, nice := stat(members(t, j)[0], 41), stat(members(t, j)[0], 19); policy != "5" || nice != "19" {
				t.Errorf("policy %s, want 5 for SCHED_IDLE; nice %s, want 19", policy, nice)
			}
			j.freeze(true)
			before := -1
			await(t, "the job stands still", func() bool {
				last := before
				before = used()
				return before == last
			})
			for range 20 {
				<-time.After(5 * time.Millisecond)
				if now := used(); now > before+1 { // the kernel may still add the last tick
					t.Fatalf("the job goes on while it is frozen: %d ticks, then %d", before, now)
				}
			}
			j.freeze(false)
			await(t, "the job goes on", func() bool { return used() > before+1 })
			for _, pid := range members(t, j) {
				if id, _ := strconv.Atoi(pid); id > 0 {
					_ = syscall.Kill(id, syscall.SIGKILL)
				}
			}
		})
	}
}

// TestOldGroup: where groups of version 1 share out the processors, the job is in one of its own,
// which goes with it. Elsewhere no group of that version is made.
func TestOldGroup(t *testing.T) {
	probe := makeOldGroup()
	_ = os.Remove(probe) // if there is one
	_, out, err := runScript(t.Context(), "cat /proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	own := regexp.MustCompile(`[:,]cpu[:,].*(/ottla-beside-\d+)`).FindStringSubmatch(out)
	if (own != nil) != (probe != "") {
		t.Fatalf("a group of version 1 can be made: %t; the job is in\n%s", probe != "", out)
	}
	if own != nil {
		await(t, "the group is gone", func() bool { _, err := os.Stat(filepath.Dir(probe) + own[1]); return err != nil })
	}
}

// members returns the processes of a job.
func members(t *testing.T, j *job) []string {
	if j.group == "" {
		return []string{strconv.Itoa(j.cmd.Process.Pid)}
	}
	b, err := os.ReadFile(j.group + "/cgroup.procs")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(b))
}

// TestKilled: if this process is killed while the job is frozen, the job and its children end.
func TestKilled(t *testing.T) {
	for name, group := range groups(t) {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), "BESIDE_TEST_GROUP="+group)
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			var pid string
			if _, err := fmt.Fscan(out, &pid); err != nil {
				t.Fatal(err)
			}
			if state := stat(pid, 3); state == "" || state == "Z" {
				t.Fatalf("the job %s has state %q", pid, state)
			}
			if err := cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			_ = cmd.Wait() // it was killed
			await(t, "the job has ended", func() bool { state := stat(pid, 3); return state == "" || state == "Z" })
			await(t, "the control group is gone", func() bool { _, err := os.Stat(group); return err != nil })
		})
	}
}

// runScript runs a shell script beside no broker.
func runScript(ctx context.Context, script string) (code int, out string, err error) {
	var stdout bytes.Buffer
	code, err = Run(ctx, Options{Command: []string{"sh", "-c", script}, Stdin: strings.NewReader("input\n"), Stdout: &stdout, Stderr: io.Discard,
		Console: "127.0.0.1:1", Note: func(string, ...any) {}})
	return code, stdout.String(), err
}

func TestRun(t *testing.T) {
	for script, want := range map[string]string{
		"cat; exit 7":  "7 input\n",
		"true":         "0 ",
		"kill -9 $$":   "137 ",
		"exec no-such": "127 ",
	} {
		if code, out, err := runScript(t.Context(), script); err != nil || fmt.Sprint(code, " ", out) != want {
			t.Errorf("%s: %d %q, %v, want %q", script, code, out, err, want)
		}
	}
	if _, err := Run(t.Context(), Options{Command: []string{"/no/such"}, Console: "127.0.0.1:1", Note: t.Logf}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a command that is not there: %v", err)
	}
}

// TestSignals: what asks this process to end reaches the job, which ends as it likes.
func TestSignals(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		ctx, stop := signal.NotifyContext(t.Context(), s) // as the command line does it
		defer stop()
		started, write := io.Pipe()
		ended := make(chan int)
		go func() {
			code, err := Run(ctx, Options{Command: []string{"sh", "-c", "trap 'exit 2' INT; trap 'exit 15' TERM; echo; while :; do sleep 0.01; done"},
				Stdout: write, Console: "127.0.0.1:1", Note: func(string, ...any) {}})
			if err != nil {
				t.Error(err)
			}
			ended <- code
		}()
		if _, err := started.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(os.Getpid(), s); err != nil {
			t.Fatal(err)
		}
		if code := <-ended; code != int(s) {
			t.Errorf("after %v the code is %d", s, code)
		}
	}
}

// TestCancel: if ctx ends the job gets a SIGTERM.
func TestCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	started, write := io.Pipe()
	go func() {
		_, _ = started.Read(make([]byte, 1))
		cancel()
	}()
	code, err := Run(ctx, Options{Command: []string{"sh", "-c", "echo; exec sleep 600"}, Stdout: write, Console: "127.0.0.1:1", Note: func(string, ...any) {}})
	if code != 128+15 || err != nil {
		t.Errorf("code %d, %v", code, err)
	}
}
