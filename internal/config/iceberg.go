package config

import (
	"net/url"
	"regexp"
)

// icebergKeys say where new tables go, and how a broker authenticates to an external catalog.
var icebergKeys = []Key{
	{Name: "ottla.memory.tables.bytes", Type: Long, Default: to("0"), Rule: atLeast(0), State: Honoured,
		Doc: "Memory for writing Iceberg tables on each broker, in bytes; 0 is 256 MB, or 1/8 of ottla.memory.limit if that is less."},
	{Name: "ottla.table.catalog.oauth2.client.id", Type: String, Default: to(""), State: Honoured,
		Doc: "Client id with which brokers get OAuth2 tokens for the external catalog; empty if that takes only a secret."},
	{Name: "ottla.table.catalog.oauth2.client.secret", Type: Password, Default: to(""), State: Honoured,
		Doc: "Secret with which brokers get OAuth2 tokens for the external catalog."},
	{Name: "ottla.table.catalog.oauth2.scope", Type: String, Default: to("catalog"), State: Honoured,
		Doc: "Scope of the OAuth2 tokens for the external catalog."},
	{Name: "ottla.table.catalog.oauth2.token.url", Type: String, Default: to(""), State: Honoured,
		Doc: "OAuth2 token endpoint for the external catalog; empty for the catalog's own."},
	{Name: "ottla.table.catalog.sigv4.region", Type: String, Default: to(""), State: Honoured,
		Doc: "AWS region of the external catalog. If set, requests are signed with SigV4 and the broker's AWS credentials."},
	{Name: "ottla.table.catalog.sigv4.service", Type: String, Default: to("glue"), State: Honoured,
		Doc: "Service name in SigV4 signatures for the external catalog."},
	{Name: "ottla.table.catalog.token", Type: Password, Default: to(""), State: Honoured,
		Doc: "Fixed bearer token for the external catalog."},
	{Name: "ottla.table.catalog.url", Type: String, Default: to(""), State: Honoured,
		Doc: "URL of an external Iceberg REST catalog for new tables, without /v1; empty for the built-in catalog. Set the same on every broker."},
	{Name: "ottla.table.catalog.warehouse", Type: String, Default: to(""), State: Honoured,
		Doc: "Warehouse of new tables in the external catalog, if that needs one."},
	{Name: "ottla.table.disk.reserve.bytes", Type: Long, Default: to("-1"), Rule: atLeast(-1), Mode: ClusterWide, State: Honoured,
		Doc: "Free space that tables in a directory leave on its disk, beside ottla.disk.reserve.bytes, in bytes; -1 is 5% of the disk, at most 20 GiB. " +
			"With less than twice as much, their old snapshots are deleted. A table that would take this space pauses."},
	{Name: "ottla.table.namespace", Type: String, Default: to("ottla"), State: Honoured,
		Doc: "Namespace of new tables in their catalog."},
	{Name: "ottla.table.reader.endpoint", Type: String, Default: to("store"), State: Honoured,
		Doc: "URL of the S3 endpoint that the built-in catalog gives to readers; store is the brokers' own. If empty, readers use their own settings."},
	{Name: "ottla.table.store.url", Type: String, Default: to(""), State: Honoured,
		Doc: "Object store for new tables: s3://bucket/prefix, with the parameters of ottla.remote.url, or file:///directory if all brokers share it. " +
			"If empty, tables go to ottla-tables in the store of tiered storage or, on a single node, to a directory beside the first log directory."},
}

var tableNamespace = regexp.MustCompile(`^\w[\w-]{0,254}$`)

func (c *Config) checkIceberg(need demand) {
	const catalog = "ottla.table.catalog."
	has := func(key string) bool { return c.String(catalog+key) != "" }
	need(tableNamespace.MatchString(c.String("ottla.table.namespace")), "ottla.table.namespace", "a namespace has only letters, digits, _ and -")
	for _, key := range []string{"url", "oauth2.token.url"} {
		need(!has(key) || isPlainHTTPURL(c.String(catalog+key)), catalog+key, "this must be an http or https URL without a password or a query")
	}
	var methods int
	for _, key := range []string{"token", "oauth2.client.secret", "sigv4.region"} {
		if has(key) {
			methods++
			need(has("url"), catalog+key, "an external catalog also needs "+catalog+"url")
			need(methods == 1, catalog+key, "set only one of a token, an OAuth2 client and a SigV4 region")
		}
	}
	need(!has("warehouse") || has("url"), catalog+"warehouse", "an external catalog also needs "+catalog+"url")
	need(!has("oauth2.client.id") || has("oauth2.client.secret"), catalog+"oauth2.client.id", "OAuth2 also needs "+catalog+"oauth2.client.secret")
	reader := c.String("ottla.table.reader.endpoint")
	need(reader == "" || reader == "store" || isPlainHTTPURL(reader), "ottla.table.reader.endpoint", "this must be store, empty, or an http or https URL without a password or a query")
}

func isPlainHTTPURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && u.User == nil && u.RawQuery == ""
}
