package testenv

import (
	"context"
	"embed"
	"io/fs"
	"path/filepath"
)

//go:embed remotestorage
var remoteStorage embed.FS

// RemoteStorage returns the settings by which Apache Kafka keeps old segments in a directory, with
// Aiven's plugin. The caller switches it on.
func RemoteStorage(ctx context.Context, dir string) (settings []string, err error) {
	source, err := fs.Sub(remoteStorage, "remotestorage")
	if err != nil {
		return nil, err
	}
	pom, err := fs.ReadFile(source, "pom.xml")
	if err != nil {
		return nil, err
	}
	jars, err := Jars(ctx, "remote-storage", pom)
	if err != nil {
		return nil, err
	}
	classes, err := Classes(ctx, "remote-storage-classes", jars, source)
	if err != nil {
		return nil, err
	}
	return []string{
		"remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager",
		"remote.log.storage.manager.class.path=" + filepath.Join(jars, "*") + ":" + classes + "/",
		"rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage",
		"rsm.config.storage.root=" + dir, "rsm.config.chunk.size=4194304",
		"remote.log.metadata.manager.listener.name=PLAINTEXT",
	}, nil
}
