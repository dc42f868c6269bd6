package protocol

import "ottla/internal/base/uuid"

// A DescribeFormationRequest asks a controller which cluster it belongs to. New controllers ask
// each other until they agree on one.
type DescribeFormationRequest struct{ own }

// A DescribeFormationResponse says how far a controller is.
type DescribeFormationResponse struct {
	own
	ErrorCode   int16
	NodeID      int32
	Incarnation uuid.UUID // of the controller's process
	ClusterID   string    // that the controller belongs to; empty if to none yet
	Proposed    string    // that a new controller has noted; empty if none
	Voters      string    // ids of the controllers with which a new one is to decide, as 1, 2, 3; empty if it has not found all yet
}
