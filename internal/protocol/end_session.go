package protocol

// An EndSessionRequest tells the controller that a user has signed out of the console, so that all
// nodes refuse the session's cookie. It may be repeated.
type EndSessionRequest struct {
	own
	SessionID  string
	BeganMs    int64 // since 1970
	LifetimeMs int64 // of all sessions; older ones need no record
}

// An EndSessionResponse says whether the end of the session is committed.
type EndSessionResponse struct {
	own
	ErrorCode int16
}
