package protocol

// A DescribePrincipalsRequest asks a broker as whom it authenticates to other nodes.
type DescribePrincipalsRequest struct{ own }

// A DescribePrincipalsResponse has the identities of one node.
type DescribePrincipalsResponse struct {
	own
	ErrorCode  int16
	Logins     []DescribePrincipalsResponseLogin
	SuperUsers string  // its super.users
	Nodes      []int32 // the registered brokers, then the registered controllers
}

// A DescribePrincipalsResponseLogin is a node's identity at one listener.
type DescribePrincipalsResponseLogin struct {
	Mechanism string // of SASL; empty without it
	User      string // empty if the node cannot tell
}
