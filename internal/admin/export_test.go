package admin

import "context"

// Tests that start a broker are in package admin_test, because the broker's console imports admin.

var HoldConnection = holdConnection

func (h *heldConnection) Closed(ctx context.Context) bool { return h.closed(ctx) }
func (h *heldConnection) Close()                          { h.client.Close() }
