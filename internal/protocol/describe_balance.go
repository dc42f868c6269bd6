package protocol

// A DescribeBalanceRequest asks the active controller how evenly the brokers are loaded, and what
// it does about it.
type DescribeBalanceRequest struct {
	own
	Plan bool // also what it would do now
}

// A DescribeBalanceResponse is the answer.
type DescribeBalanceResponse struct {
	own
	ErrorCode int16
	State     string // even, moving, waiting or paused
	Why       string // a sentence
	Wanted    int32  // how many brokers the load wants; 0 if that is not known
	WantedWhy string // a sentence
	Brokers   []DescribeBalanceResponseBroker
	Moving    []DescribeBalanceResponseMove // under way
	Planned   []DescribeBalanceResponseMove // if Plan was set
	Ended     []DescribeBalanceResponseMove // since this controller is the active one; the last come first
}

// A DescribeBalanceResponseBroker is a broker with its load. The shares are what it bears of what
// it should: 1 is just that, and 0 says that there is too little of this load to matter.
type DescribeBalanceResponseBroker struct {
	BrokerID                                int32
	In, Out                                 float64 // bytes a second, those of replicas included
	CPU, Cores                              float64 // used, and there
	DiskUsed, DiskSize                      int64   // bytes
	InShare, OutShare, CPUShare, StoreShare float64
	ProduceP99                              float64 // seconds that one Produce request in a hundred exceeds; 0 if there was none
}

// A DescribeBalanceResponseMove is a partition that gets another replica or leader.
type DescribeBalanceResponseMove struct {
	Topic     string
	Partition int32
	From, To  int32
	Replicas  []int32 // as they are to be
	Leads     bool    // To leads then
	Bytes     int64   // to be copied
	Why       string
	BeganMs   int64 // since 1970; -1 if it has not begun
	EndedMs   int64 // likewise
	Outcome   string
}
