package signin

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"ottla/internal/admin/tables"
	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/test/testnode"
)

// TestGroupsAtTheCatalog is not parallel, since it registers an engine.
func TestGroupsAtTheCatalog(t *testing.T) {
	p, engine := startProvider(t), new(testnode.TableEngine)
	table.Register(engine.New)
	defer table.Register(nil)
	c := startCluster(t, 1, p.issuer, nil)
	c.fillShop()
	for _, topic := range []string{"shop.orders", "shop.payments"} {
		_, err := tables.New(c.root, time.Minute).Create(t.Context(), protocol.TableSpec{Name: protocol.TableName(topic), Topic: topic, Mode: protocol.TableAppend}, false)
		check(t, err)
	}
	testnode.Await(t, "the assignments", func() bool { return len(engine.Assigned()) == 2 })
	var list string
	for _, a := range engine.Assigned() {
		check(t, engine.Host().Controller.Swap(t.Context(), a.Definition, "", a.Definition.Placement.Location+"/a"))
		list = c.nodes[0].ConsoleURL() + "/iceberg/v1/namespaces/" + a.Definition.Placement.Namespace + "/tables"
	}
	c.awaitMetadata()
	for _, test := range []struct {
		user             object
		orders, payments bool
	}{
		{person("vera", "shop"), true, true},
		{person("vera", "shop", "interns"), true, false},
		{person("ida"), true, true},
		{person("ida", "interns"), true, false},
		{person("vera"), false, false},
	} {
		program := newBrowser(t)
		program.bearer = p.token(test.user)
		listed := program.get(list).want(t, http.StatusOK, "").text
		for name, want := range map[string]bool{"shop_orders": test.orders, "shop_payments": test.payments} {
			if strings.Contains(listed, name) != want {
				t.Errorf("%v is to see %s: %t; the list is %s", test.user, name, want, listed)
			}
		}
	}
}
