package status

import "ottla/internal/observe/health"

// sickness returns what a running broker knows about sick brokers, itself included.
func (r *Reporter) sickness() health.Sickness {
	d := r.Symptoms.Demotion()
	s := health.Sickness{Demoted: health.SickBroker{ID: d.BrokerID, Cause: d.Cause, Path: d.Path}, Isolated: r.Symptoms.IsIsolated()}
	s.StalledDirs = r.Symptoms.StalledDirs()
	if e := r.Replicas.Eviction(); e != nil {
		s.Evicted = health.SickBroker{ID: e.Broker, Cause: string(e.Cause)}
	}
	for _, dir := range r.Symptoms.Symptoms().Dirs {
		if dir.StalledMs == 0 && dir.BlocksMetadata {
			s.FullMetadataDir = dir.Path
		}
	}
	return s
}
