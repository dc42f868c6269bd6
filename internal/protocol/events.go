package protocol

// The APIs of the cluster's events. A node has them if it supports [OttlaVersionLatest], whichever
// level is in force.

// A ReportEventsRequest gives a controller events. It may be repeated.
type ReportEventsRequest struct {
	own
	Lines []byte // see docs/reference/format/audit.md
}

// A ReportEventsResponse says that the controller has the events in memory.
type ReportEventsResponse struct {
	own
	ErrorCode int16
}

// A DescribeEventsRequest asks for the newest events that the client may see.
type DescribeEventsRequest struct {
	own
	Filter []byte // a timeline.Filter as JSON; empty for all
	Limit  int32  // of the events
}

// A DescribeEventsResponse has events, the newest first.
type DescribeEventsResponse struct {
	own
	ErrorCode int16
	Events    []byte // an array of timeline.Event as JSON
	More      bool   // there are older ones
	Partial   bool   // a broker has responded in place of the active controller
}
