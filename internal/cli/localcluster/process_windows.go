package localcluster

import (
	"errors"
	"os/exec"
)

var errNoSignals = errors.New("Windows has no signal for a controlled shutdown: start each node with ottla serve instead")

func startHolding(*exec.Cmd, string) (pid int, err error) { return 0, errNoSignals }
func holder(string) (pid int, err error)                  { return 0, nil }
func terminate(int) error                                 { return errNoSignals }
