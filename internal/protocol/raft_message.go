package protocol

// A RaftMessageRequest carries messages of etcd's raft between two ottla controllers. It is not
// advertised.
type RaftMessageRequest struct {
	own
	// From and To are sent as 0 and never read, since the payload names both voters. They are part
	// of the released layout.
	From, To uint64
	// Payload is encoded by the sender's raft. After ReadFrom it aliases the source.
	Payload []byte
}

// A RaftMessageResponse acknowledges that the messages arrived. Raft answers them with messages of
// its own.
type RaftMessageResponse struct {
	own
	ErrorCode int16
	// Reply is a message for the sender, or empty. After ReadFrom it aliases the source.
	Reply []byte
}
