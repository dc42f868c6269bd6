package protocol

import "ottla/internal/base/uuid"

// A DescribeNodeRequest asks a broker about its process.
type DescribeNodeRequest struct{ own }

// A DescribeNodeResponse describes the process of the broker that responds.
type DescribeNodeResponse struct {
	own
	ErrorCode   int16
	Release     string    // ottla's version number
	UptimeMs    int64     // since the node began to start
	Incarnation uuid.UUID // new at each start
	// Controllers has the controllers that register at each start, since clients cannot ask them.
	Controllers []DescribeNodeResponseController
	// MemoryBytes is what the process holds, of MemoryLimitBytes.
	MemoryBytes, MemoryLimitBytes int64
}

// A DescribeNodeResponseController is a controller's last registration in the metadata.
type DescribeNodeResponseController struct {
	NodeID      int32
	Incarnation uuid.UUID
}
