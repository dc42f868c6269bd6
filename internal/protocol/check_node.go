package protocol

// A CheckNodeRequest asks a broker to go through the production checklist.
type CheckNodeRequest struct{ own }

// A CheckNodeResponse has the findings of one broker.
type CheckNodeResponse struct {
	own
	ErrorCode int16
	// ReceivedMs and SentMs are the broker's clock before and after its work, in ms since 1970.
	ReceivedMs, SentMs int64
	Findings           []CheckNodeResponseFinding
}

// A CheckNodeResponseFinding is a finding as `ottla cluster check` prints it.
type CheckNodeResponseFinding struct{ Check, Status, Detail, Remedy string }
