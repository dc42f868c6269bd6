package lint

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "ottla"

// mayImport is the import table: which of our packages each package imports, with paths that leave
// out internal/. Every package may import those of base, and one without a row nothing else. Test
// files may import more.
var mayImport = map[string]string{
	"admin":                "observe/history observe/grouplag observe/rebalance audit/timeline audit auth auth/acl auth/sasl config metadata observe/health observe/checklist observe/usage policy protocol protocol/coordinators protocol/idletxns protocol/mirroredacl protocol/records schema/serde protocol/handshake",
	"admin/backup":         "admin admin/mirrors admin/rawlog admin/schemas config/foreign protocol/coordinators protocol/records protocol/scramkeys schema/registry/state",
	"admin/deadletters":    "admin admin/rawlog protocol protocol/records record",
	"admin/debugbundle":    "audit/timeline admin admin/mirrors config",
	"admin/declare":        "admin admin/mirrors admin/schemas auth auth/acl clientconfig config config/foreign metadata policy protocol protocol/records schema schema/registry/state admin/tables",
	"admin/loadtest":       "admin protocol/records",
	"admin/mirrors":        "admin admin/rawlog protocol protocol/coordinators record protocol/mirrorscope",
	"admin/query":          "admin admin/rawlog record schema schema/serde",
	"admin/rawlog":         "admin record",
	"admin/restore":        "admin admin/backup admin/schemas auth/sasl config metadata objstore policy protocol protocol/records protocol/scramkeys schema/registry/state tiered",
	"admin/schemas":        "admin protocol schema schema/typed schema/formats schema/registry/state schema/serde",
	"admin/tables":         "admin protocol",
	"admin/topiccopy":      "admin admin/rawlog admin/schemas config config/foreign protocol schema",
	"audit":                "auth",
	"audit/timeline":       "audit auth",
	"audit/trail":          "audit audit/timeline auth",
	"auth/acl":             "auth",
	"auth/kerberos":        "auth/sasl config",
	"auth/kerberos/gssapi": "auth/kerberos auth/sasl config",
	"auth/mskiam":          "auth/awsconfig",
	"auth/oidc":            "auth/sasl config",
	"auth/oidc/token":      "auth auth/certs auth/oidc auth/sasl config",
	"broker": "broker/charts observe/history observe/rebalance audit/trail audit auth auth/sasl broker/autocreate errcode broker/hosting broker/lag broker/lifecycle broker/reach broker/remote broker/symptoms capacity " +
		"broker/report config controller/client coordinator coordinator/share metadata mirror host/localapi " +
		"host/logdirs host/network host/security host/view observe/clientmetrics observe/health observe/checklist observe/usage policy protocol " +
		"protocol/records protocol/relay protocol/scramkeys queue queue/state quorum quota record replica schema/registry " +
		"schema schema/registry/rest schema/validate storage tiered transport broker/tablehost broker/holds",
	"broker/autocreate": "auth config errcode metadata host/view protocol/records",
	"errcode":           "protocol quorum record replica storage tiered tiered/state transport",
	"broker/charts":     "host/network host/view observe/history observe/latency observe/usage protocol replica",
	"broker/holds":      "auth config controller/client coordinator coordinator/share metadata host/view protocol protocol/records storage",
	"broker/hosting": "broker/autocreate config errcode coordinator/runner metadata host/network host/view protocol " +
		"protocol/records queue queue/state record replica schema/registry storage",
	"broker/ingest":    "auth host/view metadata protocol protocol/relay record transport",
	"broker/lag":       "observe/grouplag coordinator host/network host/view protocol replica protocol/handshake",
	"broker/lifecycle": "config controller/client metadata host/view protocol storage",
	"broker/reach":     "metadata host/view protocol",
	"broker/remote": "broker/autocreate config metadata host/logdirs host/network host/view objstore protocol " +
		"protocol/records replica tiered",
	"broker/report": "broker/lifecycle controller/balancer controller/client metadata host/logdirs host/view " +
		"observe/latency protocol replica replica/state storage transport",
	"broker/symptoms":    "metadata host/logdirs host/view protocol replica storage storage/iosched transport",
	"broker/tablehost":   "auth errcode broker/hosting capacity config controller/client metadata host/view objstore protocol record replica schema schema/budget schema/registry schema/registry/state storage table",
	"broker/topicconfig": "config metadata protocol/records record replica schema storage",
	"capacity":           "config",
	"cli": "observe/history observe/grouplag audit/timeline audit admin admin/backup admin/deadletters admin/debugbundle admin/declare admin/loadtest admin/mirrors admin/query admin/rawlog admin/restore admin/schemas admin/topiccopy auth auth/acl auth/certs auth/kerberos clientconfig protocol/handshake " +
		"cli/colocate cli/demo cli/initial cli/localcluster cli/recordfile config deploy/helm docs metadata node/bootstrap " +
		"objstore observe/alerts observe/health observe/checklist ottla policy protocol protocol/records record schema/serde storage " +
		"tiered admin/tables tempcluster tempcluster/control",
	"clientconfig":        "auth/certs auth/kerberos auth/oidc auth/sasl config protocol/handshake",
	"cli/colocate":        "observe/latency",
	"cli/demo":            "admin admin/schemas observe/health ottla admin/tables policy protocol protocol/handshake table",
	"cli/initial":         "admin admin/declare config node",
	"cli/localcluster":    "config",
	"cmd/ottla":           "cli objstore objstore/azure table table/writer",
	"config/foreign":      "config",
	"console":             "audit admin admin/query auth console/pages console/sso observe/health observe/latency schema schema/budget audit/timeline observe/history",
	"console/pages":       "audit admin admin/deadletters admin/mirrors admin/query admin/rawlog admin/schemas auth observe/health protocol protocol/records record schema schema/budget schema/registry/state schema/serde admin/tables protocol/handshake audit/timeline observe/grouplag observe/history",
	"console/sso":         "auth auth/oidc/token config",
	"controller":          "audit/timeline audit auth auth/acl auth/sasl capacity config metadata metadata/initialusers metadata/replay policy protocol protocol/mirroredacl protocol/records protocol/scramkeys quorum replica/state protocol/mirrorscope",
	"controller/balancer": "controller/balancer/planner metadata protocol",
	"controller/client":   "auth errcode protocol protocol/records quorum transport",
	"controller/server": "audit audit/trail auth errcode config controller controller/balancer controller/client metadata host/localapi protocol/handshake " +
		"host/logging host/network host/security host/view protocol protocol/records quorum quota transport",
	"coordinator": "observe/rebalance auth capacity config coordinator/group coordinator/pattern coordinator/runner coordinator/share " +
		"coordinator/txn metadata protocol protocol/idletxns protocol/records record",
	"coordinator/group": "observe/rebalance capacity config coordinator/pattern coordinator/runner coordinator/share coordinator/streams metadata " +
		"protocol/records record",
	"coordinator/runner":        "capacity config metadata protocol/records record",
	"coordinator/runner/memlog": "coordinator/runner record",
	"coordinator/share":         "config coordinator/runner metadata protocol/records",
	"coordinator/streams":       "metadata protocol/records",
	"coordinator/txn":           "capacity config coordinator/runner metadata protocol protocol/idletxns protocol/records",
	"metadata":                  "auth auth/acl capacity protocol protocol/records",
	"mirror":                    "auth/acl clientconfig config config/foreign coordinator errcode host/view metadata protocol protocol/coordinators protocol/handshake protocol/mirrorscope protocol/records record replica replica/fetcher storage/leaderepoch transport",
	"metadata/initialusers":     "auth/sasl config metadata protocol/records",
	"metadata/replay":           "config metadata quorum",
	"node": "replica/outlier broker/charts observe/latency observe/rebalance audit/timeline audit audit/trail auth auth/kerberos broker broker/autocreate broker/hosting broker/ingest broker/lag broker/lifecycle broker/reach broker/remote broker/report broker/symptoms " +
		"broker/topicconfig capacity config controller/client controller/server coordinator " +
		"coordinator/runner metadata metadata/initialusers metadata/replay mirror node/bootstrap host/localapi host/logdirs host/logging " +
		"host/network host/security node/status host/view objstore observe/clientmetrics observe/health observe/usage " +
		"protocol protocol/records queue quorum quota replica schema/budget schema/registry schema/registry/rest " +
		"schema/registry/state schema/validate storage transport broker/tablehost table broker/holds coordinator/share protocol/handshake",
	"node/bootstrap": "config controller controller/client metadata metadata/replay host/logdirs host/view protocol quorum protocol/handshake " +
		"storage transport",
	"host/localapi": "audit/timeline audit/trail audit auth auth/acl auth/kerberos errcode capacity config metadata host/logging host/security host/view protocol protocol/mirroredacl quota " +
		"transport",
	"host/logdirs": "capacity config host/view storage storage/iosched storage/segment",
	"host/network": "capacity config metadata host/logging host/security host/view protocol protocol/handshake quota transport",
	"host/security": "auth auth/acl auth/certs auth/kerberos auth/oidc auth/sasl config metadata metadata/initialusers host/view " +
		"observe/health protocol protocol/records transport",
	"node/status": "audit broker/charts observe/history observe/grouplag audit/timeline audit/trail auth broker broker/holds broker/hosting broker/lag broker/lifecycle capacity config controller/client controller/server coordinator " +
		"coordinator/share metadata host/logdirs host/security host/view observe/health observe/checklist observe/usage policy protocol protocol/records queue queue/state quorum " +
		"replica storage storage/iosched storage/integrity",
	"host/view":             "capacity config metadata protocol",
	"objstore/s3":           "auth/awsconfig objstore objstore/transfer",
	"objstore/azure":        "objstore objstore/transfer",
	"observe/alerts":        "observe/health",
	"observe/checklist":     "auth auth/acl auth/sasl config observe/health observe/usage policy",
	"observe/usage":         "protocol/records",
	"observe/clientmetrics": "config record",
	"observe/grouplag":      "protocol",
	"observe/health":        "observe/grouplag observe/rebalance protocol protocol/records",
	"observe/rebalance":     "audit/timeline",
	"ottla":                 "auth/kerberos auth/kerberos/gssapi auth/oidc auth/oidc/token auth/mskiam clientconfig config console console/sso node host/security objstore objstore/s3",
	"policy":                "config metadata protocol/records",
	"protocol/coordinators": "protocol/records",
	"protocol/handshake":    "protocol",
	"protocol/mirrorscope":  "protocol protocol/records",
	"protocol/mirroredacl":  "protocol protocol/records",
	"protocol/relay":        "auth",
	"protocol/scramkeys":    "auth/sasl protocol",
	"queue":                 "auth config coordinator/share protocol protocol/records queue/state record storage",
	"quorum":                "protocol/records record storage storage/iosched",
	"quota":                 "metadata",
	"replica":               "metadata protocol record replica/ages replica/fetcher replica/outlier replica/repair replica/state schema storage storage/integrity storage/iosched storage/leaderepoch storage/producerstate",
	"replica/repair":        "protocol record replica/state storage storage/integrity",
	"replica/fetcher":       "protocol",
	"replica/state":         "replica/outlier storage/integrity",
	"schema/avro":           "schema schema/jsonout schema/jsontree schema/typed",
	"schema/formats":        "schema schema/avro schema/budget schema/jsonschema schema/protobuf",
	"schema/jsonschema":     "schema schema/jsontree schema/typed schema/typedjson",
	"schema/typedjson":      "schema schema/jsontree schema/typed",
	"schema/protobuf":       "schema schema/jsonout schema/typed",
	"schema/serde":          "schema schema/budget schema/formats schema/registry/state",
	"schema/registry":       "capacity record schema schema/budget schema/formats schema/registry/state",
	"schema/registry/rest":  "audit auth schema schema/budget schema/formats schema/jsontree schema/registry schema/registry/state",
	"schema/registry/state": "schema schema/budget schema/formats",
	"schema/validate":       "auth record schema schema/budget schema/registry/state",
	"table/rows":            "record schema schema/typed schema/typedjson table",
	"table":                 "objstore protocol schema",
	"storage":               "record storage/arrival storage/compaction storage/integrity storage/iosched storage/journal storage/leaderepoch storage/producerstate storage/segment",
	"storage/producerstate": "record storage/segment",
	"storage/compaction":    "record storage/segment",
	"storage/segment":       "record storage/integrity storage/iosched",
	"storage/integrity":     "storage/leaderepoch",
	"table/change":          "schema/typed table/datafile table/merge table/rows",
	"table/datafile":        "objstore schema/typed",
	"table/merge":           "schema/typed table/datafile",
	"table/format":          "schema/typed table/datafile",
	"table/catalog":         "auth/awsconfig table/datafile table/format",
	"table/state":           "protocol table",
	"table/writer":          "objstore protocol record schema schema/typed table table/catalog table/change table/datafile table/format table/merge table/rows table/sample table/state table/upkeep",
	"table/sample":          "protocol record schema schema/typed schema/typedjson table table/rows",
	"table/upkeep":          "objstore schema/typed table/datafile table/format",
	"tiered":                "objstore protocol/records record replica/state storage storage/compaction storage/integrity storage/leaderepoch storage/producerstate storage/segment tiered/state",
	"tiered/state":          "",
	"tempcluster":           "config coordinator metadata node protocol/records schema schema/registry/state tempcluster/faults transport",
	"tempcluster/control":   "tempcluster tempcluster/faults",
	"tempcluster/faults":    "config metadata protocol transport",
	"ottlatest":             "tempcluster tempcluster/faults",
	"transport":             "auth auth/sasl observe/latency observe/usage protocol",

	"config/configtest":      "config",
	"schema/typed/typedtest": "schema/typed",

	// Tests and tools.
	"deploy/sandbox":     "test/testenv",
	"test/bench":         "test/bench/clicks test/bench/rig test/bench/report test/testenv tools/docgen",
	"test/bench/load":    "test/bench/clicks",
	"test/bench/mirror":  "test/bench/rig test/testenv",
	"test/bench/legacy":  "protocol record transport test/bench/rig test/messageset",
	"test/bench/http":    "record test/bench/rig test/testenv",
	"test/bench/query":   "test/bench/rig test/testenv",
	"test/bench/rig":     "test/testenv",
	"test/bench/tables":  "test/bench/clicks test/bench/report test/bench/rig test/testenv",
	"test/bench/zones":   "test/bench/rig test/testenv",
	"test/e2e/padding":   "record",
	"test/stores":        "objstore",
	"test/testenv/kafka": "test/testenv",
	"test/testnode":      "auth auth/oidc auth/oidc/token config node protocol record transport/memnet table test/assertions",
	"test/verdict":       "test/verdict/tally",
	"tools/gen/protocol": "test/testenv tools/gen/kafkaspec",
	"tools/gen/records":  "test/testenv tools/gen/kafkaspec",
	"tools/release":      "deploy/helm ottla",
}

// shortName returns the name in mayImport of the package in a directory of the repository.
func shortName(dir string) string {
	if dir == "." || dir == "" {
		return module
	}
	return strings.TrimPrefix(dir, "internal/")
}

func TestImports(t *testing.T) {
	used := map[string][]string{}
	for _, file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		pkg := shortName(filepath.ToSlash(filepath.Dir(file)))
		for _, path := range imports(t, file) {
			dir, ok := strings.CutPrefix(path+"/", module+"/")
			ours := shortName(strings.TrimSuffix(dir, "/"))
			if !ok || strings.HasPrefix(ours, "base/") {
				continue
			}
			if !slices.Contains(strings.Fields(mayImport[pkg]), ours) {
				t.Errorf("%s imports %s, which the table does not allow for %q", file, path, pkg)
			}
			used[pkg] = append(used[pkg], ours)
		}
	}
	for pkg, allowed := range mayImport {
		for ours := range strings.FieldsSeq(allowed) {
			if !slices.Contains(used[pkg], ours) {
				t.Errorf("the table allows %q to import %s, which it does not do: remove it", pkg, ours)
			}
		}
	}
}

// TestLayers checks that the directories of internal/ are layers: if a package of one imports a
// package of another, no chain of imports leads back.
func TestLayers(t *testing.T) {
	below := map[string][]string{}
	for pkg, allowed := range mayImport {
		user, _, _ := strings.Cut(pkg, "/")
		for imported := range strings.FieldsSeq(allowed) {
			if dir, _, _ := strings.Cut(imported, "/"); dir != user && !slices.Contains(below[user], dir) {
				below[user] = append(below[user], dir)
			}
		}
	}
	delete(below, "test")
	delete(below, "tools")
	layered := map[string]bool{}
	var visit func(chain []string)
	visit = func(chain []string) {
		last := chain[len(chain)-1]
		for _, dir := range below[last] {
			if i := slices.Index(chain, dir); i >= 0 {
				t.Fatalf("the imports form a cycle: %s → %s", strings.Join(chain[i:], " → "), dir)
			}
			if !layered[dir] {
				visit(append(chain, dir))
			}
		}
		layered[last] = true
	}
	for dir := range below {
		visit([]string{dir})
	}
}
