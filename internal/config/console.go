package config

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
)

// minSessionSecret is the least length of ottla.console.session.secret, in bytes. Each user has a
// cookie to try guesses against, and the secret lets its holder sign in as anybody.
const minSessionSecret = 32

var consoleHostName = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*$`)

// ConsoleProxies returns the networks of ottla.console.trusted.proxies.
func (c *Config) ConsoleProxies() (networks []netip.Prefix) {
	for _, text := range c.List("ottla.console.trusted.proxies") {
		networks = append(networks, parseNetwork(text))
	}
	return networks
}

// parseNetwork parses an IP address or a CIDR range. Other text gives an invalid prefix.
func parseNetwork(text string) netip.Prefix {
	if address, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen())
	}
	network, _ := netip.ParsePrefix(text)
	return network
}

func (c *Config) checkConsole(need demand) {
	for _, host := range c.List("ottla.console.hosts") {
		need(consoleHostName.MatchString(host), "ottla.console.hosts", fmt.Sprintf("%q is not a host name", host),
			"list names such as kafka.example.com, without a scheme, a port or a wildcard")
	}
	for _, proxy := range c.List("ottla.console.trusted.proxies") {
		need(parseNetwork(proxy).IsValid(), "ottla.console.trusted.proxies", fmt.Sprintf("%q is neither an IP address nor a range such as 10.0.0.0/16", proxy))
	}
	issuer, client := c.String("ottla.console.oidc.issuer"), c.String("ottla.console.oidc.client.id")
	if issuer == "" {
		need(client == "", "ottla.console.oidc.client.id", "signing in to the console also needs ottla.console.oidc.issuer")
		return
	}
	for _, domain := range c.List("ottla.console.oidc.allowed.domains") {
		need(consoleHostName.MatchString(domain), "ottla.console.oidc.allowed.domains", fmt.Sprintf("%q is not a domain", domain),
			"list names such as example.com, without an @ or a wildcard")
	}
	need(len(c.List("ottla.console.oidc.allowed.groups")) == 0 || c.String("ottla.console.oidc.groups.claim") != "", "ottla.console.oidc.allowed.groups",
		"a limit to groups also needs ottla.console.oidc.groups.claim")
	need(isIssuerURL(issuer), "ottla.console.oidc.issuer", "the issuer must be an https URL without a query; http is accepted only on this machine")
	need(client != "", "ottla.console.oidc.issuer", "signing in to the console also needs ottla.console.oidc.client.id")
	need(len(c.String("ottla.console.session.secret")) >= minSessionSecret, "ottla.console.oidc.issuer",
		fmt.Sprintf("signing in to the console also needs an ottla.console.session.secret of at least %d characters", minSessionSecret),
		"give all nodes the same output of `openssl rand -hex 32`")
}

func isIssuerURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.RawQuery != "" || u.User != nil {
		return false
	}
	address, _ := netip.ParseAddr(u.Hostname()) // a name is no loopback address
	return u.Scheme == "https" || u.Scheme == "http" && (address.IsLoopback() || u.Hostname() == "localhost")
}
