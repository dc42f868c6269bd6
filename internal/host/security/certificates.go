package security

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/internal/auth/certs"
	"ottla/internal/base/sleep"
	"ottla/internal/config"
	"ottla/internal/host/view"
	"ottla/internal/observe/health"
)

// Certificates are those of the listeners with TLS: of this node's own, and of those at which it
// connects to other nodes. There it presents them as a client.
type Certificates struct {
	view        *view.View
	logger      *slog.Logger
	keepers     map[string]*certs.Keeper // by the listener's name; the map never changes after Load
	newSettings chan struct{}            // see Configure
}

// checkInterval is how often the files of the certificates are checked for changes.
const checkInterval = 10 * time.Second

// NewCertificates returns the certificates of a node. It reads no file: Load does.
func NewCertificates(v *view.View, logger *slog.Logger) *Certificates {
	return &Certificates{view: v, logger: logger, keepers: map[string]*certs.Keeper{}, newSettings: make(chan struct{}, 1)}
}

// Keeper returns the certificates of a listener, or nil if it has no TLS.
func (s *Certificates) Keeper(listener string) *certs.Keeper { return s.keepers[listener] }

// Expiries yields each listener that has certificates, and when the first of them expires.
func (s *Certificates) Expiries(yield func(listener string, expires time.Time) bool) {
	for name, keeper := range s.keepers {
		if expires := keeper.Store().Expires(); !expires.IsZero() && !yield(name, expires) {
			return
		}
	}
}

// Load loads the certificates that the node cannot start without.
func (s *Certificates) Load() error {
	for _, l := range s.view.Static.TLSListeners() {
		keeper, err := certs.Keep(s.view.Static.TLS(l.Name), l.Own, l.AmongNodes)
		if err != nil {
			return fmt.Errorf("TLS of listener %s: %w", l.Name, err)
		}
		for _, warning := range keeper.Store().Warnings() {
			s.logger.Warn("TLS", "listener", l.Name, "warning", warning)
		}
		s.keepers[l.Name] = keeper
	}
	return nil
}

// All returns those in force at this node's listeners, in their order, for the console.
func (s *Certificates) All() (all []tls.Certificate) {
	for _, l := range s.view.Static.Listeners() {
		if keeper := s.keepers[l.Name]; keeper != nil {
			all = append(all, keeper.Store().Certificates()...)
		}
	}
	return all
}

// Watch replaces certificates whose files or settings have changed, and says when one
// will soon be out of date, until ctx ends. It calls changed when a store has been replaced.
func (s *Certificates) Watch(ctx context.Context, changed func()) error {
	if len(s.keepers) == 0 {
		return nil
	}
	failed, warned := map[string]string{}, map[string]time.Time{}
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		for _, name := range slices.Sorted(maps.Keys(s.keepers)) {
			keeper := s.keepers[name]
			was := keeper.Store()
			replaced, err := keeper.Look()
			if keeper.Store() != was { // also if only the trust store is in force
				changed()
			}
			expires := keeper.Store().Expires()
			switch {
			case err != nil && err.Error() != failed[name]:
				failed[name] = err.Error()
				s.logger.Error("the new certificates of a listener cannot be used; the old ones stay in force", "listener", name, "error", err, "expires", expires)
			case err == nil:
				delete(failed, name)
			}
			if replaced {
				delete(warned, name)
				s.logger.Info("new certificates are in force", "listener", name, "expires", expires)
			}
			if left := time.Until(expires); !expires.IsZero() && left < health.CertExpirySoon && time.Since(warned[name]) > 24*time.Hour {
				warned[name] = time.Now()
				s.logger.Warn("a certificate expires soon: replace the file, and ottla reloads it", "listener", name, "expires", expires)
			}
		}
		select {
		case <-tick.C:
		case <-s.newSettings:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Configure has the certificates follow dynamic settings. It reads no file itself.
//
// Settings that would have a listener trust the system's CAs are not followed. A broker refuses
// such a change, but it may have gone to a controller, or the node's file may have changed since.
func (s *Certificates) Configure() {
	c := s.view.Config()
	for name, keeper := range s.keepers {
		if err := c.CheckClientTrust(name); err != nil {
			s.logger.Error("the dynamic TLS settings of a listener cannot be used; the old ones stay in force", "listener", name, "error", err)
			continue
		}
		keeper.Want(c.TLS(name))
	}
	sleep.Wake(s.newSettings)
}

// Health returns how long the certificates are still good for.
func (s *Certificates) Health(now time.Time) (out []health.Certificate) {
	for _, name := range slices.Sorted(maps.Keys(s.keepers)) {
		keeper := s.keepers[name]
		if expires := keeper.Store().Expires(); !expires.IsZero() {
			out = append(out, health.Certificate{Listener: name, Left: expires.Sub(now), Failure: keeper.Failure()})
		}
	}
	return out
}

// CheckChange returns an error if a change of this node's own settings brings certificates that
// cannot be used. next is the configuration after the change, and named has the keys that it sets.
func (s *Certificates) CheckChange(next *config.Config, named []string) error {
	for name, keeper := range s.keepers {
		ofListener := func(key string) bool { return strings.HasPrefix(key, "listener.name."+strings.ToLower(name)+".ssl.") }
		if !slices.ContainsFunc(named, ofListener) {
			continue
		}
		if _, err := keeper.Try(next.TLS(name)); err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}
