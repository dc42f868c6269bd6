//go:build slow

package system

import (
	"errors"
	"fmt"
)

// writeThroughAlias points an alias at a new subject "every" so often. As soon as that is
// acknowledged, it registers or deletes under the alias at a random broker, which may not have
// replayed the change. The write must reach the new subject.
//
// A request whose outcome is unknown may still take effect, so the alias is not used again.
func writeThroughAlias(r *run, s step) {
	c := r.newSchemaClient(s.args)
	defer c.close()
	abandoned := 0
	r.during(s, s.duration("every"), func() bool {
		write := pick(c.rng, c.registerThrough, c.deleteThrough)
		if err := write(fmt.Sprintf("alias-%d-%d", c.number, abandoned)); err != nil {
			c.logf("an alias is abandoned: %v", err)
			abandoned++
		}
		return true
	})
}

// redirect makes an alias stand for a subject, and then sends a write once.
func (c *schemaClient) redirect(alias, subject, method, path, body string) (registryResponse, error) {
	resp, err := c.request(c.anyBroker(), "PUT", "/config/"+alias, fmt.Sprintf(`{"alias":%q}`, subject))
	if err == nil && resp.Code == 0 {
		resp, err = c.request(c.anyBroker(), method, "/subjects/"+alias+path, body)
	}
	if err == nil && resp.Code != 0 {
		err = errors.New(resp.Message)
		c.violate("alias", "%s under %s, an alias of %s, is refused: %v", method, alias, subject, err)
	}
	return resp, err
}

func (c *schemaClient) registerThrough(alias string) error {
	name := c.newName()
	resp, err := c.redirect(alias, name, "POST", "/versions", fmt.Sprintf(`{"schema":%q}`, schemaText(name)))
	if err != nil {
		return err
	}
	added, broker := registered{name, resp.ID}, c.anyBroker()
	c.learn(broker, added)
	if resp, err = c.request(broker, "GET", "/subjects/"+name+"/versions/1", ""); err == nil && resp.ID != added.id {
		c.violate("alias", "%s, an alias of %s, has registered the id %d, but node %d responds: %s", alias, name, added.id, broker, resp.body)
	}
	c.keep(added)
	return nil
}

func (c *schemaClient) deleteThrough(alias string) error {
	added, err := c.registerNew()
	if err != nil {
		return err
	}
	if _, err := c.redirect(alias, added.name, "DELETE", "", ""); err != nil {
		return err
	}
	// Unlike a read, a second deletion cannot be stale. It names the version, since a late
	// repetition of the registration may have added another.
	resp, err := c.request(c.anyBroker(), "DELETE", "/subjects/"+added.name+"/versions/1", "")
	if err == nil && resp.Code == 0 {
		c.violate("alias", "%s, an alias of %s, was deleted, but that subject was not", alias, added.name)
	}
	c.keep(added) // its id is still served
	return nil
}
