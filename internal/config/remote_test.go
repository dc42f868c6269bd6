package config

import (
	"strings"
	"testing"
)

// TestRemoteURL: a server.properties with the settings of Aiven's plugin names the same place to
// ottla, or the error says what ottla cannot do.
func TestRemoteURL(t *testing.T) {
	const s3, files = "storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage", "storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage"
	const azure, container = "storage.backend.class=io.aiven.kafka.tieredstorage.storage.azure.AzureBlobStorage", "storage.azure.container.name=logs"
	for _, test := range []struct {
		plugin []string // without their prefix
		own    string
		want   string // the URL, or part of the error
	}{
		{nil, "", "set ottla.remote.url"},
		{[]string{s3}, "file:///x", "file:///x"},
		{[]string{files, "storage.root=/mnt/cold"}, "", "file:///mnt/cold"},
		{[]string{files, "storage.root=/mnt/cold", "key.prefix=a/b/"}, "", "file:///mnt/cold/a/b"},
		{[]string{files, "storage.root=/mnt/cold", "key.prefix=a"}, "", "key.prefix=a: ottla needs a prefix that ends in a slash"},
		{[]string{s3, "storage.s3.bucket.name=logs", "storage.s3.region=eu-central-1", "key.prefix=kafka/"}, "", "s3://logs/kafka?region=eu-central-1"},
		{[]string{s3, "storage.s3.bucket.name=logs", "storage.s3.endpoint.url=http://minio:9000", "storage.s3.path.style.access.enabled=true"}, "",
			"s3://logs/?endpoint=http%3A%2F%2Fminio%3A9000&style=path"},
		{[]string{s3, "storage.s3.bucket.name=logs", "storage.aws.access.key.id=a", "storage.aws.secret.access.key=secret"}, "", "set ottla.remote.url=s3://logs/"},
		{[]string{s3, "encryption.enabled=true"}, "", "rsm.config.encryption.enabled=true"},
		{[]string{"storage.backend.class=io.aiven.kafka.tieredstorage.storage.gcs.GcsStorage", "storage.gcs.bucket.name=logs", "key.prefix=kafka/"}, "",
			"set ottla.remote.url=s3://logs/kafka?endpoint=https://storage.googleapis.com"},
		{[]string{azure, container, "storage.azure.account.name=shop", "key.prefix=kafka/"}, "", "azblob://logs/kafka?account=shop"},
		{[]string{azure, container, "storage.azure.endpoint.url=https://blobs/shop"}, "", "azblob://logs/?endpoint=https%3A%2F%2Fblobs%2Fshop"},
		{[]string{azure, container, "storage.azure.account.name=shop", "storage.azure.account.key=secret"}, "", "AZURE_STORAGE_KEY. Put them there, and set ottla.remote.url=azblob://logs/?account=shop"},
		{[]string{azure, container, "storage.azure.sas.token=secret"}, "", "AZURE_STORAGE_SAS_TOKEN"},
		{[]string{azure, container, "storage.azure.endpoint.url=https://blobs?sig=secret"}, "", "AZURE_STORAGE_SAS_TOKEN"},
		{[]string{azure, container, "storage.azure.connection.string=secret"}, "", "AZURE_STORAGE_CONNECTION_STRING"},
		{[]string{"storage.backend.class=com.example.TapeStorage"}, "", "ottla does not support this backend"},
	} {
		set := []string{"ottla.remote.url=" + test.own}
		for _, p := range test.plugin {
			set = append(set, "rsm.config."+p)
		}
		c, err := Parse(Sources{Set: set})
		if err != nil {
			t.Fatal(err)
		}
		got, err := c.RemoteURL()
		if err != nil {
			got = err.Error()
		}
		if err == nil && got != test.want || !strings.Contains(got, test.want) || strings.Contains(got, "secret") && !strings.Contains(got, "SECRET") {
			t.Errorf("%v, %q: got %q, want %q", test.plugin, test.own, got, test.want)
		}
	}
}

// Remote storage is not switched off by accident, nor where it has the last value of some keys.
func TestValidateRemoteEnd(t *testing.T) {
	c := set(t)
	on := map[string]string{"remote.storage.enable": "True"} // booleans are stored as clients spell them
	for _, test := range []struct {
		next map[string]string
		want string // in the error; empty: there is none
	}{
		{on, ""},
		{map[string]string{"remote.storage.enable": "true"}, ""},
		{map[string]string{"remote.storage.enable": "invalid"}, "without deleting remote data"},
		{map[string]string{"remote.log.delete.on.disable": "TRUE"}, ""},
		{map[string]string{}, "without deleting remote data"},
		{map[string]string{"remote.log.delete.on.disable": "true"}, ""},
		{map[string]string{"remote.log.delete.on.disable": "true", "cleanup.policy": "compact"}, "the latest values of keys"},
		{map[string]string{"remote.log.delete.on.disable": "true", "cleanup.policy": "compact,delete"}, ""},
	} {
		err := c.ValidateRemoteEnd(on, test.next)
		if test.want == "" && err != nil || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("from %v to %v: %v, want %q", on, test.next, err, test.want)
		}
	}
}
