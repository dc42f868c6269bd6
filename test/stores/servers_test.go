//go:build stores && linux

package stores

import (
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"ottla/test/testenv"
)

const (
	bucket    = "cold"
	accessKey = "test"     // also the name of the Azure storage account
	secretKey = "testtest" // valid base64, as Azure requires
)

// A server is a running object store on the loopback address, with an empty bucket.
type server struct {
	url              string       // for ottla.remote.url
	enableVersioning func() error // nil if the server cannot
	ignoresKeys      bool
}

var servers = []struct {
	name  string
	start func(*testing.T) server
}{
	{"versitygw", startVersitygw},
	{"seaweedfs", startSeaweedFS},
	{"rclone", startRclone},
	{"fake-gcs-server", startFakeGCS},
	{"azurite", startAzurite},
}

func startVersitygw(t *testing.T) server {
	program, err := testenv.Versitygw(t.Context())
	must(t, err)
	address := "127.0.0.1:" + freePorts(t, 1)[0]
	daemon(t, program, "--port", address, "--access", accessKey, "--secret", secretKey, "--region", "eu-central-1", "--quiet",
		"posix", "--versioning-dir", t.TempDir(), t.TempDir())
	return createBucket(t, address, "eu-central-1") // not AWS_REGION, so ottla has to find it
}

// SeaweedFS takes its keys from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
func startSeaweedFS(t *testing.T) server {
	bin, err := testenv.Conda(t.Context(), "seaweedfs=4.18")
	must(t, err)
	args := []string{"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=128", "-volume.max=32", "-s3", "-s3.ip.bind=127.0.0.1", "-s3.port.iceberg=0"}
	ports := freePorts(t, 8)
	for i, component := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, "-"+component+".port="+ports[2*i], "-"+component+".port.grpc="+ports[2*i+1])
	}
	daemon(t, filepath.Join(bin, "weed"), args...)
	return createBucket(t, "127.0.0.1:"+ports[0], "us-east-1")
}

func startRclone(t *testing.T) server {
	bin, err := testenv.Conda(t.Context(), "rclone=1.73.3")
	must(t, err)
	address := "127.0.0.1:" + freePorts(t, 1)[0]
	daemon(t, filepath.Join(bin, "rclone"), "serve", "s3", "--config=", "--addr", address, "--auth-key", accessKey+","+secretKey, t.TempDir())
	return server{url: createBucket(t, address, "us-east-1").url}
}

// createBucket waits for the S3 service at address, and creates the bucket.
func createBucket(t *testing.T, address, region string) server {
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region, MaxRetries: 1})
	must(t, err)
	testenv.Eventually(t, timeout, func() error { return client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) })
	return server{
		url:              "s3://" + bucket + "/some/prefix?endpoint=http://" + address,
		enableVersioning: func() error { return client.EnableVersioning(t.Context(), bucket) },
	}
}

// Unlike Google's service, fake-gcs-server takes an upload by the XML API only from a signed URL. A
// proxy adds the parameter by which it recognizes one. multipart=false is the default at Google's
// own address.
func startFakeGCS(t *testing.T) server {
	program, err := testenv.GoProgram(t.Context(), "github.com/fsouza/fake-gcs-server@v1.56.1")
	must(t, err)
	port, seed := freePorts(t, 1)[0], t.TempDir()
	must(t, os.Mkdir(filepath.Join(seed, bucket), 0o755))
	daemon(t, program, "-scheme=http", "-host=127.0.0.1", "-port="+port, "-public-host=127.0.0.1", "-backend=memory", "-data="+seed, "-log-level=error")
	awaitPort(t, port)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", "127.0.0.1:"+port
		if r.In.Method == "PUT" {
			r.Out.URL.RawQuery += "&X-Goog-Algorithm=GOOG4-HMAC-SHA256"
		}
	}})
	t.Cleanup(proxy.Close)
	return server{url: "s3://" + bucket + "/some/prefix?region=auto&multipart=false&endpoint=" + proxy.URL, ignoresKeys: true}
}

func startAzurite(t *testing.T) server {
	node, err := testenv.Conda(t.Context(), "nodejs=22")
	must(t, err)
	bin, err := testenv.NPM(t.Context(), node, "azurite@3.37.0")
	must(t, err)
	port := freePorts(t, 1)[0]
	t.Setenv("AZURITE_ACCOUNTS", accessKey+":"+secretKey)
	daemon(t, filepath.Join(node, "node"), filepath.Join(bin, "azurite-blob"), "--blobHost", "127.0.0.1", "--blobPort", port, "--disableTelemetry", "--silent")
	awaitPort(t, port)
	endpoint := "http://127.0.0.1:" + port + "/" + accessKey
	key, err := container.NewSharedKeyCredential(accessKey, secretKey)
	must(t, err)
	client, err := container.NewClientWithSharedKeyCredential(endpoint+"/"+bucket, key, nil)
	must(t, err)
	_, err = client.Create(t.Context(), nil)
	must(t, err)
	return server{url: "azblob://" + bucket + "/some/prefix?account=" + accessKey + "&endpoint=" + endpoint}
}

func awaitPort(t *testing.T, port string) {
	testenv.Eventually(t, timeout, func() error {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
