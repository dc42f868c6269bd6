// Command image puts one static program into an OCI image, without Docker. The image is a tar that
// podman load, docker load, ctr images import and kind load image-archive read.
//
//	image PROGRAM NAME:TAG FILE.tar
//
// With the program as built for several processors, the tar is an OCI layout with an image for
// each, which skopeo copy --all pushes to a registry:
//
//	image AMD64/PROGRAM ARM64/PROGRAM NAME:TAG FILE.tar
package main

import (
	"archive/tar"
	"bytes"
	"debug/buildinfo"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// user runs the program. It has no name in the image, and Kubernetes' runAsNonRoot wants a number.
const user = 65532

// epoch is when all files changed, as far as the image says.
var epoch = time.Unix(0, 0)

func main() {
	log.SetFlags(0)
	args := os.Args[1:]
	if len(args) < 3 {
		log.Fatal("usage: image PROGRAM… NAME:TAG FILE.tar")
	}
	n := len(args) - 2
	if err := build(args[:n], args[n], args[n+1]); err != nil {
		log.Fatal("image: ", err)
	}
}

func build(programs []string, reference, file string) error {
	tag, err := name.NewTag(reference)
	if err != nil {
		return err
	}
	var images []v1.Image
	for _, program := range programs {
		image, err := imageOf(program, tag)
		if err != nil {
			return err
		}
		images = append(images, image)
	}
	if len(images) == 1 {
		return tarball.WriteToFile(file, tag, images[0])
	}
	return writeLayout(file, tag, images)
}

func imageOf(program string, tag name.Tag) (v1.Image, error) {
	built, err := settings(program)
	if err != nil {
		return nil, err
	}
	files, err := root(program)
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil },
		tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err = mutate.AppendLayers(image, layer)
	if err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config.OS, config.Architecture = "linux", built["GOARCH"]
	config.Config = v1.Config{
		Entrypoint: []string{"/" + filepath.Base(program)}, Cmd: []string{"serve"},
		User: fmt.Sprintf("%d:%d", user, user), WorkingDir: "/data", Volumes: map[string]struct{}{"/data": {}},
		Env:    []string{"PATH=/", "OTTLA_IMAGE=true"}, // by the second, ottla refuses to ignore the volume of another image
		Labels: map[string]string{"org.opencontainers.image.version": tag.TagStr(), "org.opencontainers.image.revision": built["vcs.revision"]},
	}
	return mutate.ConfigFile(image, config)
}

// settings returns how a program was built, by the names that `go version -m` prints. Go's names of
// processors are those of OCI.
func settings(program string) (map[string]string, error) {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return nil, err
	}
	built := map[string]string{}
	for _, s := range info.Settings {
		built[s.Key] = s.Value
	}
	if built["GOOS"] != "linux" || built["CGO_ENABLED"] != "0" {
		return nil, fmt.Errorf("%s is no static program for Linux: build it with GOOS=linux CGO_ENABLED=0", program)
	}
	return built, nil
}

// root returns the image's files as a tar: the program, its working directory, /tmp, and root
// certificates. The same program gives the same bytes.
func root(program string) ([]byte, error) {
	data, err := os.ReadFile(program)
	if err != nil {
		return nil, err
	}
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	for _, f := range []struct {
		tar.Header
		content []byte
	}{
		{Header: tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}},
		{Header: tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o775, Uid: user}}, // OpenShift assigns any user, in group 0
		{Header: tar.Header{Name: "etc/", Typeflag: tar.TypeDir, Mode: 0o755}},
		{Header: tar.Header{Name: "etc/ssl/", Typeflag: tar.TypeDir, Mode: 0o755}},
		{Header: tar.Header{Name: "etc/ssl/certs/", Typeflag: tar.TypeDir, Mode: 0o755}},
		{tar.Header{Name: rootsFile, Typeflag: tar.TypeReg, Mode: 0o644}, rootCertificates()},
		{tar.Header{Name: filepath.Base(program), Typeflag: tar.TypeReg, Mode: 0o755}, data},
	} {
		f.ModTime, f.Size = epoch, int64(len(f.content))
		if err := w.WriteHeader(&f.Header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil { // which ends the tar
		return nil, err
	}
	return files.Bytes(), nil
}
