package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/internal/config"
)

// The exit codes. Scripts rely on them, so they never change their meaning.
const (
	ExitDone        = 0
	ExitFailed      = 1   // it failed, and the message says why
	ExitUsage       = 2   // the command line is wrong
	ExitNoBroker    = 3   // no broker, or a timeout: a retry may help
	ExitNotFound    = 4   // topic, group, … does not exist
	ExitExists      = 5   // it exists already
	ExitForbidden   = 6   // authentication or authorization failed
	ExitCondition   = 10  // a condition that was to be checked does not hold: unhealthy, target missed
	ExitInterrupted = 130 // Ctrl-C
)

// usageError reports a mistake in the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// conditionError reports that a condition does not hold which the user asked to check.
type conditionError struct{ message string }

func (e *conditionError) Error() string { return e.message }

// stopError reports that a broker did not stop cleanly, or that `produce` lost records when it was
// stopped. The user hears of it, although it was the user who interrupted the command.
type stopError struct{ error }

func (e *stopError) Unwrap() error { return e.error }

// commandEnded has the exit code of a command that ottla ran, which becomes its own.
type commandEnded struct{ code int }

func (e *commandEnded) Error() string { return "the command exited with code " + strconv.Itoa(e.code) }

// noBrokerError reports that no broker could be reached.
type noBrokerError struct {
	address string
	err     error
}

func (e *noBrokerError) Error() string {
	hint := "start one: ottla serve; or specify another: -b host:port"
	if errors.As(e.err, new(*kgo.ErrFirstReadEOF)) ||
		errors.As(e.err, new(*tls.CertificateVerificationError)) {
		hint = "for TLS and authentication: --command-config FILE; or specify another broker: -b host:port"
	}
	return fmt.Sprintf("no broker responds at %s: %s (%s)", e.address, admin.Cause(e.err), hint)
}

func (e *noBrokerError) Unwrap() error { return e.err }

var exitCodes = map[error]int{
	kerr.UnknownTopicOrPartition: ExitNotFound, kerr.UnknownTopicID: ExitNotFound, kerr.TransactionalIDNotFound: ExitNotFound, kerr.GroupIDNotFound: ExitNotFound,
	kerr.ResourceNotFound: ExitNotFound, kerr.UnknownMemberID: ExitNotFound,
	kerr.TopicAlreadyExists: ExitExists, kerr.DuplicateResource: ExitExists,
	kerr.TopicAuthorizationFailed: ExitForbidden, kerr.GroupAuthorizationFailed: ExitForbidden,
	kerr.ClusterAuthorizationFailed: ExitForbidden, kerr.TransactionalIDAuthorizationFailed: ExitForbidden,
	kerr.SaslAuthenticationFailed: ExitForbidden, kerr.UnsupportedSaslMechanism: ExitForbidden,
}

// registryExitCodes are by the HTTP status of a schema registry.
var registryExitCodes = map[int]int{http.StatusNotFound: ExitNotFound, http.StatusUnauthorized: ExitForbidden, http.StatusForbidden: ExitForbidden}

func exitCode(err error) int {
	switch {
	case errors.As(err, new(*usageError)), errors.As(err, new(*admin.InputError)):
		return ExitUsage
	case errors.As(err, new(*conditionError)):
		return ExitCondition
	case errors.As(err, new(*noBrokerError)), errors.As(err, new(*noConsoleError)), errors.As(err, new(*unanswered)), admin.IsUnavailable(err):
		return ExitNoBroker
	case errors.Is(err, context.Canceled):
		return ExitInterrupted
	}
	if refused, ok := errors.AsType[*schemas.Error](err); ok && registryExitCodes[refused.Status] != 0 {
		return registryExitCodes[refused.Status]
	}
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		if code, ok := exitCodes[k]; ok {
			return code
		}
	}
	return ExitFailed
}

// flagError makes one line of an error of pflag, with the flag that was probably meant.
func flagError(cmd *cobra.Command, err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return invalidValue(invalid)
	}
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return unknownCommand(cmd, args[0]) // its flags cannot be known
	}
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return usagef("%s (see: %s --help)", err, cmd.CommandPath())
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	name := unknown.GetSpecifiedName()
	if instead := habit(cmd, name); instead != "" {
		return usagef("%s has no flag %s%s", cmd.CommandPath(), dashes(name), instead)
	}
	if near := config.Suggest(name, names); near != "" && len(name) > 1 {
		return usagef("%s has no flag --%s; did you mean --%s?", cmd.CommandPath(), name, near)
	}
	return usagef("%s has no flag %s (see: %s --help)", cmd.CommandPath(), dashes(name), cmd.CommandPath())
}

func dashes(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func unknownCommand(cmd *cobra.Command, name string) error {
	if instead := habitualCommand(cmd, name); instead != "" {
		return usagef("%s has no command %s%s", cmd.CommandPath(), name, instead)
	}
	var names []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	if near := config.Suggest(name, names); near != "" {
		return usagef("%s has no command %s; did you mean %s?", cmd.CommandPath(), name, near)
	}
	return usagef("%s has no command %s (see: %s --help)", cmd.CommandPath(), name, cmd.CommandPath())
}

// usageArgs makes cobra's complaints about arguments usage errors of one line.
func usageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check == nil {
			check = cobra.NoArgs
		}
		if err := check(cmd, args); err != nil {
			return usagef("%s: %s (usage: %s)", cmd.CommandPath(), err, cmd.UseLine())
		}
		return nil
	}
}

// oneOf returns a usage error if the value of a flag is not one of those allowed.
func oneOf(flag, value string, allowed []string) error {
	for _, a := range allowed {
		if value == a {
			return nil
		}
	}
	return usagef("%s %s: %s", flag, value, suggestion(value, allowed, "choose one of "+strings.Join(allowed, ", ")))
}

// suggestion asks for the name of which text is probably a typing error. If there is none it
// returns otherwise.
func suggestion(text string, names []string, otherwise string) string {
	if near := config.Suggest(text, names); near != "" {
		return "did you mean " + near + "?"
	}
	return otherwise
}
