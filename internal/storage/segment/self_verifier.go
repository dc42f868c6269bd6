package segment

// A SelfVerifier is a .log file that has checksums of its own, and checks them at each read. The
// files of the cache of remote reads do.
type SelfVerifier interface {
	// Verify returns an error unless n bytes from off can be read as they were written.
	Verify(off, n int64) error
}

// SelfVerify has a [SelfVerifier] check n bytes from off now, so that a later read of them is
// unlikely to fail. It does nothing for other files.
func (p *Pin) SelfVerify(off, n int64) error {
	if v, ok := p.log.File.(SelfVerifier); ok {
		return v.Verify(off, n)
	}
	return nil
}
