// Command kafka runs Apache Kafka, at the version that ottla is measured and tested beside. It
// shows what Kafka itself does.
//
//	go run ./test/testenv/kafka node PORT DIRECTORY [KEY=VALUE…]   a broker on the loopback address, until Ctrl-C
//	go run ./test/testenv/kafka tool CLASS [ARGUMENT…]             such as org.apache.kafka.tools.TopicCommand
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"ottla/test/testenv"
)

func main() {
	cmd, err := command(context.Background(), os.Args[1:])
	if err == nil {
		err = syscall.Exec(cmd.Path, cmd.Args, os.Environ())
	}
	fmt.Fprintln(os.Stderr, "kafka:", err)
	os.Exit(1)
}

func command(ctx context.Context, args []string) (*exec.Cmd, error) {
	switch {
	case len(args) >= 3 && args[0] == "node":
		port, err := strconv.Atoi(args[1])
		if err != nil {
			return nil, fmt.Errorf("%s is no port", args[1])
		}
		return testenv.KafkaNode(ctx, port, args[2], args[3:])
	case len(args) >= 2 && args[0] == "tool":
		jars, err := testenv.KafkaJars(ctx)
		if err != nil {
			return nil, err
		}
		return testenv.Java(ctx, jars, "", nil, args[1], args[2:]...), nil
	}
	return nil, errors.New("write node PORT DIRECTORY [KEY=VALUE…] or tool CLASS [ARGUMENT…]")
}
