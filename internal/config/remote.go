package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
)

// RemoteURL returns the URL of the object store for old segments: ottla.remote.url or, without
// that, the place where Aiven's plugin for Apache Kafka keeps them by its own settings. The error
// says what of these ottla cannot do.
func (c *Config) RemoteURL() (string, error) {
	if given := c.String("ottla.remote.url"); given != "" {
		return given, nil
	}
	prefix := c.String("remote.log.storage.manager.impl.prefix")
	plugin := func(key string) string { return c.others[prefix+key].text }
	backend := plugin("storage.backend.class")
	if backend == "" {
		return "", errors.New("remote.log.storage.system.enable=true needs an object store: set ottla.remote.url to s3://bucket/prefix or file:///mnt/cold")
	}
	for _, key := range []string{"encryption.enabled", "compression.enabled"} {
		if strings.EqualFold(plugin(key), "true") {
			return "", fmt.Errorf("%s%s=true: ottla stores segments unmodified, and cannot read segments that the plugin stored with this option", prefix, key)
		}
	}
	inside := plugin("key.prefix")
	if inside != "" && !strings.HasSuffix(inside, "/") {
		return "", fmt.Errorf("%skey.prefix=%s: ottla needs a prefix that ends in a slash", prefix, inside)
	}
	switch backend[strings.LastIndexByte(backend, '.')+1:] {
	case "FileSystemStorage":
		return (&url.URL{Scheme: "file", Path: path.Join("/", plugin("storage.root"), inside)}).String(), nil
	case "S3Storage":
		store, query := url.URL{Scheme: "s3", Host: plugin("storage.s3.bucket.name"), Path: path.Join("/", inside)}, url.Values{}
		for key, value := range map[string]string{"region": plugin("storage.s3.region"), "endpoint": plugin("storage.s3.endpoint.url")} {
			if value != "" {
				query.Set(key, value)
			}
		}
		if strings.EqualFold(plugin("storage.s3.path.style.access.enabled"), "true") {
			query.Set("style", "path")
		}
		store.RawQuery = query.Encode()
		if plugin("storage.aws.access.key.id") != "" || plugin("storage.aws.credentials.file") != "" {
			return "", fmt.Errorf("%sstorage.aws.…: ottla takes credentials from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, from ~/.aws/credentials, or from the machine's role. "+
				"Put them there, and set ottla.remote.url=%s", prefix, &store)
		}
		return store.String(), nil
	case "AzureBlobStorage":
		return azureURL(prefix, plugin)
	case "GcsStorage":
		store := url.URL{Scheme: "s3", Host: plugin("storage.gcs.bucket.name"), Path: path.Join("/", inside),
			RawQuery: "endpoint=" + cmp.Or(plugin("storage.gcs.endpoint.url"), "https://storage.googleapis.com")}
		return "", fmt.Errorf("%sstorage.gcs.…: ottla uses the S3-compatible API of Google Cloud Storage, which needs an HMAC key instead of the plugin's credentials. "+
			"Put one into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and set ottla.remote.url=%s", prefix, &store)
	}
	return "", fmt.Errorf("%sstorage.backend.class=%s: ottla does not support this backend; set ottla.remote.url", prefix, backend)
}

// azureURL translates the settings of the plugin's Azure backend, which plugin returns by their
// keys without prefix. A secret among them is an error, because a URL must not contain one.
func azureURL(prefix string, plugin func(key string) string) (string, error) {
	query := url.Values{}
	endpoint, token, _ := strings.Cut(plugin("storage.azure.endpoint.url"), "?")
	for key, value := range map[string]string{"account": plugin("storage.azure.account.name"), "endpoint": endpoint} {
		if value != "" {
			query.Set(key, value)
		}
	}
	store := url.URL{Scheme: "azblob", Host: plugin("storage.azure.container.name"), Path: path.Join("/", plugin("key.prefix")), RawQuery: query.Encode()}
	var variable string
	switch {
	case plugin("storage.azure.connection.string") != "":
		variable = "AZURE_STORAGE_CONNECTION_STRING"
	case plugin("storage.azure.account.key") != "":
		variable = "AZURE_STORAGE_KEY"
	case plugin("storage.azure.sas.token") != "" || token != "":
		variable = "AZURE_STORAGE_SAS_TOKEN"
	default:
		return store.String(), nil
	}
	return "", fmt.Errorf("%sstorage.azure.…: ottla takes these credentials from %s. Put them there, and set ottla.remote.url=%s", prefix, variable, &store)
}
