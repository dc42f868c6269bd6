package app

import (
	"testing"

	"ottla/ottlatest"
)

func start(t testing.TB, nodes int) []string {
	return ottlatest.New(t, ottlatest.Config{Nodes: nodes, Topics: []ottlatest.Topic{{Name: "t"}}}).Addrs()
}
