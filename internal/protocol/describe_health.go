package protocol

// A DescribeHealthRequest asks a broker what is wrong, in its cluster and with itself.
type DescribeHealthRequest struct{ own }

// A DescribeHealthResponse lists the problems that the broker knows of, the worst first.
type DescribeHealthResponse struct {
	own
	ErrorCode int16
	Problems  []DescribeHealthResponseProblem
	// Duties has the name of the stalled duty for each problem, or an empty one. It is left out if
	// no duty is stalled.
	Duties []string
}

// A DescribeHealthResponseProblem is a problem of package health.
type DescribeHealthResponseProblem struct {
	Severity, What, Means string
	SinceMs               int64 // since 1970
	Path                  string
	OfNode                bool   // the asked broker's own; no other tells of it
	Kind                  string `own:"added"`
	Culprit               string `own:"added"`
}
