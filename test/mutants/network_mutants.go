package main

// networkMutants matter only where a restarted node has a new address, and the old one hangs.
var networkMutants = []mutant{
	{
		name: "a broker that no peer reaches is elected like any other", file: "internal/broker/reach/reach.go",
		old:    "case status == overdue:",
		new:    "case false:",
		script: "rolling-update-by-readiness.txt",
	},
	{
		name: "a broker that no peer reaches is ready", file: "internal/broker/reach/reach.go",
		old:    "if c.mu.status == alone || c.mu.status == passed {",
		new:    "if true {",
		script: "rolling-update-by-readiness.txt",
	},
	{
		name: "a broker stops before its clients know the new leaders", file: "internal/node/hand_over.go",
		old:    "if linger == 0 ||",
		new:    "if linger >= 0 ||",
		script: "rolling-update-by-readiness.txt",
	},
	{
		name: "connections to a broker outlast its restart", file: "internal/host/network/peers.go",
		old:    "c.Old.Incarnation == c.New.Incarnation {",
		new:    "true {",
		script: "leader-returns-with-new-address.txt",
	},
	{
		name: "a name is resolved only once for each attempt to connect", file: "internal/host/network/peers.go",
		old:    "dial = transport.Redialing(dial)",
		new:    "_ = dial",
		script: "restart-with-stale-names.txt",
	},
	{
		name: "a node does not check the cluster id of another broker", file: "internal/host/network/peers.go",
		old:    ", Check: p.checkBroker}",
		new:    "}",
		script: "address-of-another-cluster.txt",
	},
}
