//go:build interop

package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestFormattedCluster: three controllers begin with what `kafka-storage format` left in their
// directories: the cluster's id, who they are, and the levels of its features.
func TestFormattedCluster(t *testing.T) {
	const clusterID = "4L6g3nShT-eMCtK--X86sw"
	for name, initial := range map[string]bool{"controller.quorum.voters": false, "--initial-controllers": true} {
		t.Run(name, func(t *testing.T) {
			ports := []int{freePort(t), freePort(t), freePort(t)}
			var voters, servers, controllers []string
			for i, port := range ports {
				server := fmt.Sprintf("127.0.0.1:%d", port+1)
				voters, servers = append(voters, fmt.Sprintf("%d@%s", i+1, server)), append(servers, server)
				controllers = append(controllers, fmt.Sprintf("%d@%s:%dAAAAAAAAAAAAAAAAAAAAQ", i+1, server, i+1))
			}
			quorum, option := "controller.quorum.voters="+strings.Join(voters, ","), ""
			if initial {
				quorum = "controller.quorum.bootstrap.servers=" + strings.Join(servers, ",")
				option = " --initial-controllers " + strings.Join(controllers, ",")
			}
			var brokers []*broker
			for i, port := range ports {
				dir := t.TempDir()
				file := filepath.Join(dir, "server.properties")
				text := strings.Join([]string{
					fmt.Sprintf("node.id=%d", i+1), "process.roles=broker,controller", quorum, "controller.listener.names=CONTROLLER",
					fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", port, port+1), "log.dirs=" + filepath.Join(dir, "data"),
				}, "\n")
				if err := os.WriteFile(file, []byte(text+"\n"), 0o644); err != nil {
					t.Fatal(err)
				}
				if out, status := runHosted(t, "kafka.tools.StorageTool format --release-version 4.1 -t "+clusterID+" -c "+file+option); status != 0 {
					t.Fatalf("format: %s", out)
				}
				brokers = append(brokers, begin(t, exec.Command(ottla, "serve", file, "--set", "ottla.console.listener="), port))
			}
			for _, b := range brokers {
				b.await(t)
			}
			eventually(t, "the first broker knows all three", func() bool {
				m, err := brokers[0].admin.Metadata(t.Context())
				if err != nil || m.Cluster != clusterID {
					t.Fatalf("cluster %s, %v", m.Cluster, err)
				}
				return len(m.Brokers) == 3
			})
			features, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), brokers[0].client)
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range features.FinalizedFeatures {
				if f.Name == "metadata.version" && f.MaxVersionLevel != 27 {
					t.Errorf("metadata.version is at level %d, want that of 4.1", f.MaxVersionLevel)
				}
			}
			if r, err := brokers[1].admin.CreateTopic(t.Context(), 3, 3, nil, "t"); err != nil || r.Err != nil {
				t.Error(err, r.Err)
			}
			run(t, exec.Command(ottla, "cluster", "upgrade", "--yes", "-b", brokers[0].address))
			eventually(t, "the cluster uses what is new since 4.1", func() bool {
				features, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), brokers[1].client)
				if err != nil {
					t.Fatal(err)
				}
				return slices.ContainsFunc(features.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
					return f.Name == "metadata.version" && f.MaxVersionLevel == 33
				})
			})
		})
	}
}
