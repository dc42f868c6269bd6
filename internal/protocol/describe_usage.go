package protocol

// A DescribeUsageRequest asks a broker who causes its load.
type DescribeUsageRequest struct{ own }

// A DescribeUsageResponse has the load of a broker during the last WindowMs.
type DescribeUsageResponse struct {
	own
	ErrorCode int16
	WindowMs  int64
	All       UsageEntry   // of all clients, listed or not
	Followers UsageEntry   // only fetched bytes
	Users     []UsageEntry // the heaviest, without ClientID
	Clients   []UsageEntry // the heaviest
	// OnlyUser is the sender's user if that may not describe the cluster. All other fields then
	// have only its load.
	OnlyUser string      `own:"added"`
	Legacy   []LegacyUse `own:"added"` // of the last days, not only of WindowMs
}

// A LegacyUse says that a client has used a part of the protocol that Apache Kafka 4 lacks.
type LegacyUse struct {
	User, ClientID string
	Uses           string // such as "Produce 2"
	Requests       int64
	LastMs         int64 // since 1970
}

// A UsageEntry is the load of a client, or a sum.
type UsageEntry struct {
	User, ClientID      string
	Requests            int64
	Produced, Fetched   int64 // bytes of record batches
	SameRack, OtherRack int64 // parts of Fetched; the rack of the rest is unknown
	ThrottledMs         int64
}
