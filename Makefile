# What needs more than `go test ./...`. Each target installs what it needs.
.DEFAULT_GOAL := build
.PHONY: help build image release test slow race race-core race-sim fmt tidy lint linters cross upgrade round-trip installation browser alerts manifests containers kubernetes third-party interop ecosystem registry pipelines tables mirroring older-kafka stores conformance simulation weeks mutants chaos false-alarms soak runaway scale balance hunt generate generated bench bench-mirror performance replay spec

DAILY = build test slow race-core fmt linters generate simulation replay upgrade interop bench
help: ## lists the targets, those of daily work first
	@for target in $(DAILY); do sed -nE "s/^($$target):.*## /\1\t/p" Makefile; done | expand -t 16
	@printf '\nOthers:\n'
	@sed -nE 's/^([a-z-]+):.*## /\1\t/p' Makefile | grep -vw $(DAILY:%=-e '^%[[:space:]].*') | expand -t 16
	@printf '\n.ci/run is the gate that a change must pass; .ci/run all adds the slower parts. See CONTRIBUTING.md.\n'

build: ## the one static binary, ./ottla
	CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o ottla ./cmd/ottla

IMAGE = ottla:$(shell sed -n 's/^appVersion: //p' deploy/helm/ottla/Chart.yaml)
image: ## ottla.tar, an image for podman load, docker load, kind load image-archive, …; without Docker. IMAGE names it
	CGO_ENABLED=0 GOOS=linux go build -trimpath -ldflags='-s -w' -o ottla ./cmd/ottla
	go -C deploy/tools run ./image $(CURDIR)/ottla $(IMAGE) $(CURDIR)/ottla.tar

release: ## dist/: binaries, an image and the chart, of the commit that is checked out; tools/release/README.md says what to do with them. TWICE=1 shows that another clone gives the same bytes
	rm -rf dist
	go run ./tools/release dist
	$(if $(TWICE),go test -count=1 -tags release -timeout 1h ./tools/release -released $(CURDIR)/dist)

test: ## the quick tests; a few minutes
	go test ./...

# Only a package that uses testenv or has tagged files runs other tests than without the tag.
SLOW = $(sort $(dir $(addprefix ./,$(shell git grep -lE 'testenv\.(Slow|Long|Sampled|Stride)\b|^//go:build slow' -- '*_test.go' ':!test/e2e'))))
slow: ## the other tests that need only Go: simulations, real processes, exhaustive cases, the manual's sessions, and the Go clients of test/e2e
	go test -tags slow -timeout 30m $(SLOW)
	go -C test/e2e test -tags slow ./...

# The race detector can crash when two threads run the timers of one synctest bubble at once
# (golang/go#78156). It goes by happens-before, so -cpu 1 hides no race
# between accesses that take place. Without atexit_sleep_ms=0 each process would end a second late.
RACE = GORACE=atexit_sleep_ms=0 go test -tags slow -race -cpu 1 $(SHORT) -timeout 1h
CORE = $(foreach dir,storage replica quorum coordinator transport,./internal/$(dir)/...)
race-core: ## the race detector on storage, replication, the quorum, the coordinators and the transport. SHORT=-short takes a sample of the cases of exhaustive tests, and skips the tests marked testenv.Long
	$(RACE) $(CORE)

race: ## the same on all packages but test/sim and test/lint
	$(RACE) $$(GOFLAGS= go list -tags slow ./... | grep -vx -e ottla/test/sim -e ottla/test/lint)
	go -C test/e2e test -tags slow -race ./...

race-sim: ## test/sim with the race detector, on one core. SHORT=-short skips the tests marked testenv.Long, and takes some minutes
	$(RACE) ./test/sim

fmt: ## formats all Go files, and wraps long comments
	gofmt -w $$(git ls-files --cached --others --exclude-standard '*.go' ':!*/testdata/*')
	go test -count=1 -run TestLength ./test/lint -wrap

tidy: ## go mod tidy in every module
	set -e; for file in $$(git ls-files go.mod '*/go.mod'); do go -C $$(dirname $$file) mod tidy; done

lint: cross linters ## the targets cross and linters

linters: ## golangci-lint, tagged tests included, and a check of go mod tidy, in every module. It needs the git history. SHORT=-short skips the modules of tools that have not changed
	tools/lint.sh $(SHORT)

# Nobody runs these binaries, so they are compiled without optimization, which is faster. vet has
# the same flags, and reuses that work. It skips packages whose files are the same as on Linux.
UNOPTIMIZED = -gcflags='all=-N -l'
BY_SYSTEM = $(sort $(dir $(wildcard $(foreach system,bsd darwin other unix windows,./internal/*/*_$(system).go ./internal/*/*/*_$(system).go))))
cross: ## builds the product for macOS and Windows, and vets the packages that differ there
	set -e; export CGO_ENABLED=0; for target in darwin/arm64 windows/amd64; do \
		export GOOS=$${target%/*} GOARCH=$${target#*/}; \
		go build $(UNOPTIMIZED) -o /dev/null ./cmd/ottla; \
		go vet $(UNOPTIMIZED) $(BY_SYSTEM); \
	done

upgrade: ## a cluster of the last release, built from the history of git, goes to this code node by node under load, back, and forward again
	go test -count=1 -tags slow,upgrade -timeout 20m -v -run TestRollingUpgrade ./test/acceptance

round-trip: ## one log directory goes from ottla to Apache Kafka and back, twice. It is a test of interop, and installs only Java and Kafka
	go -C test/e2e test -count=1 -tags interop -timeout 20m -v -run '^TestExchange$$/ottla_first' ./interop -java-only

installation: ## tests the documented commands that install ottla and import it from a git URL, on a clone of the last commit
	go test -count=1 -tags install -timeout 20m ./test/install

browser: ## the console in Chromium: axe-core inspects every page and form, narrow and wide, light and dark; the keyboard alone changes things; a broker stops; 10,000 records a second. PICTURES=folder keeps what it looks like
	go -C test/e2e test -count=1 -tags browser -timeout 30m -v ./browser $(if $(PICTURES),-screenshots $(abspath $(PICTURES)))

alerts: ## Prometheus evaluates what `ottla generate` prints for it: each alert fires when it should, and none at a rolling restart; each panel of the dashboard while nodes are killed
	go test -count=1 -tags prometheus ./internal/observe/alerts
	go test -count=1 -tags slow,prometheus -run TestDashboard ./test/acceptance

containers: ## by hand, as root, with micromamba: the image, the Compose file, and Testcontainers for Python and Node, on Podman in a sandbox
	go test -count=1 -tags kubernetes -run TestPodman -timeout 30m -v ./deploy

manifests: ## the Helm chart: rendered, compared with deploy/kubernetes.yaml, and held against the schemas of Kubernetes; the Compose file's settings; Testcontainers' start scripts for Java and Go, run as processes
	go test -count=1 -tags kubernetes -run 'TestManifest|TestPackage|TestSchemas|TestSettings|TestValues|TestContainers' ./deploy $(UPDATE)
	go -C deploy/tools test ./image

kubernetes: manifests ## by hand, as root, with micromamba: the chart on real kubelets in a sandbox, under load: updated, drained, scaled and secured. RUN=Drain picks tests, RUNS=5 repeats the disruptions, PARALLEL=3 runs clusters side by side, KUBERNETES=1.32.3 picks a version, or a directory of its programs
	go test -count=1 -tags kubernetes ./deploy/sandbox
	go test -count=1 -tags kubernetes -run 'TestCluster($(RUN))' -timeout 3h -parallel $(or $(PARALLEL),1) -v ./deploy -runs $(or $(RUNS),1) $(if $(KUBERNETES),-kubernetes $(KUBERNETES))

third-party: ## only installs what interop and conformance need; they do that themselves otherwise
	go -C test/e2e test -count=1 -tags interop -timeout 1h -run '^$$' ./interop
	go test -count=1 -tags conformance -timeout 1h -run '^$$' ./test/conformance

interop: ## Java, Python, Node and kcat against the built binary; a directory handed to Apache and back; a cluster likewise, while clients go on
	go -C test/e2e test -count=1 -tags interop -timeout 30m -v ./interop
	go test -count=1 -tags chaos -timeout 30m -v -run TestMigration ./test/chaos

ecosystem: ## by hand, as root, with micromamba: Spring Boot, OpenTofu, Quarkus's web UI, rsyslog, syslog-ng and ClickHouse on a secured cluster of three. RUN=regexp picks tools
	go test -count=1 -tags ecosystem -timeout 30m -v -run 'TestTools/$(RUN)' ./test/ecosystem

registry: ## the schema registry with the clients of `make interop`, and with the end-to-end tests of Confluent's JavaScript client
	go -C test/e2e test -count=1 -tags 'interop registry' -timeout 30m -run 'TestSchemaRegistry|TestConfluentJavaScript' -v ./interop

pipelines: ## Flink, Debezium, Canal and OpenSearch, each killed on the way, as is the broker; some minutes. AGAINST=apache runs them on Apache Kafka
	go -C test/e2e test -count=1 -tags 'interop pipelines' -timeout 30m -run 'TestFlink|TestDebezium|TestCanal|TestSearch' -v ./interop

tables: ## by hand: PyIceberg, chdb, DuckDB and Spark read and change tables in the built-in catalog, Iceberg's and Nessie; tables follow PostgreSQL and MariaDB through Debezium and Canal, with migrations and kills. It needs micromamba. RUN=regexp picks tests, SEED=7 other changes, HISTORIES=9 fewer than 100
	go -C test/e2e test -count=1 -tags 'interop pipelines' -timeout 1h -run '$(or $(RUN),TestTable)' -v ./interop -java-only -seed $(or $(SEED),1) -histories $(or $(HISTORIES),100)

mirroring: ## by hand: producers, Java consumers, Kafka Streams and Flink move over by a mirror from Apache Kafka 4.4, 2.8 and 2.1, and topics go back; some minutes. RUN=regexp picks tests, such as TestMirror/2.8/flink
	go -C test/e2e test -count=1 -tags 'interop pipelines mirroring' -timeout 1h -run '$(or $(RUN),TestMirror)' -v ./interop

older-kafka: ## by hand: mirror, topic copy, export, apply and backup translate the settings of Apache Kafka 2.8 and 3.5
	go test -count=1 -tags slow,mirroring -timeout 30m -run TestOlderKafka ./internal/cli

stores: ## the object store acceptance test, and a broker's tiered storage, on versitygw, SeaweedFS, rclone, fake-gcs-server and Azurite. It needs Linux and micromamba. RUN=regexp picks servers
	go test -count=1 -tags stores -timeout 30m -v -run 'TestServers/$(RUN)' ./test/stores

conformance: ## suites that others wrote; test/conformance/expected.tsv says what must pass. Some 10 minutes; without the longest test, SHORT=-short, 5. Against clusters of three: NODES=3
	go test -count=1 -tags conformance -timeout 1h -parallel 4 -v $(SHORT) ./test/conformance -nodes $(or $(NODES),1)

# The tests of test/sim whose cases depend on -seeds or -crashes, as a pattern for -run.
SEEDED = ${shell awk -F '[ (]' '/^func /{name=$$2} name~/^Test/ && /seeds\(t, |\*(seeds|crash)Flag/{print "^" name "$$"}' test/sim/*_test.go | sort -u | paste -sd '|' -}
simulation: ## whole clusters in one process: more seeds than go test runs, and a power cut at every file operation. SHORT=-short takes a fixed sample of what go test has not run. FOR=10m runs the whole-system test that long, on new seeds
	go test -tags slow -count=1 -timeout 0 -v -run TestSystem ./test/sim/system $(if $(FOR),-for $(FOR),$(if $(SHORT),-seed 13 -seeds 48,-seeds 60))
	go test -tags slow -count=1 -timeout 30m -run TestModel ./internal/controller $(if $(SHORT),-seed 1001 -seeds 5000,-seeds 20000)
	go test -tags slow -count=1 -timeout 30m -run TestModel ./internal/tiered/state $(if $(SHORT),-seed 2001 -seeds 15000,-seeds 100000)
	go test -tags slow -count=1 -timeout 30m ./internal/controller/balancer/planner -clusters $(if $(SHORT),400,2000)
	go test -tags slow -count=1 -timeout 30m ./test/sim $(if $(SHORT),-run '$(SEEDED)' -seed 2 -seeds 4 -crashes 120,-seeds 15 -crashes 0)

replay: ## the trace of SEED=7 or PLAN=file in the whole-system test, identical in each run. SCHEDULE=2 is another order of goroutines. CHECK=50 compares five runs of each of 50 seeds
	@go run ./tools/replay -seed $(or $(SEED),1) -schedule $(or $(SCHEDULE),1) $(if $(PLAN),-plan '$(PLAN)') $(if $(CHECK),-check $(CHECK)) -- $(DRAW)

spec: ## spin exhausts the models of the replication protocol, and finds a counterexample without each safety rule; some minutes. RUN=regexp picks models
	go test -count=1 -tags spec -timeout 15m -v -run 'TestRules|TestModels/$(RUN)' ./test/spec

.PHONY: verdict
verdict: ## by hand, as root: the models, 10,000 new seeds, and 200 faults that Kafka's tools judge; hours, in pieces of 45 minutes that resume. FOR=10m PARTS="xfs seeds" REPEAT=xfs SEEDS=2000: test/verdict/README.md
	go run ./test/verdict -parts '$(PARTS)' -repeat '$(REPEAT)' $(if $(FOR),-for $(FOR)) $(if $(SEEDS),-seeds $(SEEDS)) $(if $(DRAW),-draw '$(DRAW)') $(if $(RESULTS),-results '$(RESULTS)')

weeks: ## by hand: the whole-system test for 14 simulated days, in which memory, files and topics must level off; 40 minutes of one core. DAYS=4 SEED=7
	go test -tags slow -count=1 -timeout 0 -v -run TestWeeks ./test/sim/system -days $(or $(DAYS),14) -seed $(or $(SEED),1)

mutants: ## plants known faults, and shows which test finds each and why; by hand. RUN=regexp picks faults by name, FILES=regexp by path, SYSTEM=1 those for the whole-system test. FOR=1m TIMEOUT=2m TOTAL=10m DRAW=-tiered: test/mutants/README.md
	go run ./test/mutants -run '$(RUN)' -files '$(FILES)' $(if $(SYSTEM),-system) $(if $(FOR),-for $(FOR)) $(if $(TIMEOUT),-timeout $(TIMEOUT)) $(if $(TOTAL),-total $(TOTAL)) -- $(DRAW)

chaos: ## groups, and then logs, through 50 kills of a broker; then a cluster of three, killed, stopped and cut off. FOR=10m SEED=7 AGAINST=apache: test/chaos/chaos_test.go
	go test -tags slow -count=1 -timeout 30m -v -run SurviveKill ./test/acceptance -kills 50
	go test -count=1 -timeout 2h -tags chaos -v -skip 'TestMigration|TestBrokerJoins' ./test/chaos -for $(or $(FOR),4m) -seed $(or $(SEED),1)

false-alarms: ## by hand: a saturated cluster of three changes no leader and fences no broker, also at a round trip of 100 ms. FOR=30m is the time of each of the two
	go test -count=1 -timeout 0 -tags chaos -v -run TestNoFalseAlarms ./test/chaos -saturate $(or $(FOR),30m)

soak: ## by hand, as root: a secured cluster of three with tiered storage, the registry and a mirror has a fault each minute; nothing is lost, doubled or stuck, or gets slower or larger. FOR=2h SEED=1 RATE=100 (records a second)
	go test -count=1 -timeout 0 -tags chaos -v -run TestSoak ./test/chaos -soak $(or $(FOR),2h) -seed $(or $(SEED),1) $(if $(RATE),-rate $(RATE))

runaway: ## by hand, as root: three nodes of 512 MiB each; one user asks for ten times the limit of each kind of state while another works, then nodes are killed. KINDS='groups|acls' selects kinds
	go test -count=1 -timeout 1h -tags chaos -v ./test/runaway -kinds '$(KINDS)'

balance: ## a fourth broker joins three under load, gets its share, and goes again; each has 0.3 of a core. Some eight minutes on a quiet machine
	go test -count=1 -timeout 30m -tags chaos -v -run TestBrokerJoins ./test/chaos

scale: ## a node with 20,000 partitions under a limit of 65,536 open files: made, written to, cut by retention, restarted, read; then the offsets of 10 million commits, compacted and loaded; the metadata of 100,000 partitions; a flood of 100,000 failed logins; nine brokers, 50,000 partitions, 100,000 groups, 10,000 ACLs and 100,000 schemas in a simulation, each beside a tenth; some minutes, and 8 GB of memory
	go test -tags slow -count=1 ./test/acceptance -run 'TestManyPartitions|TestOffsetsLoad|TestMetadataOfMany|TestLoginFlood' -v -timeout 1h -partitions 20000 -files 65536 -commits 10000000 -metadata.partitions 100000 -logins 50000
	go test -tags slow -count=1 ./test/sim -run '^TestSize$$' -v -timeout 1h -size 1
	go test -tags slow -count=1 ./internal/cli -run TestManySubjects -v -subjects 100000

hunt: ## by hand, some 90 minutes on two cores: inputs, seeds and moments that no test has tried. Each run tries others. Commit the testdata that it leaves, or the script that it prints, with the fix. FOR=2h is the time of the whole-system test
	RAPID_SEED=0 RAPID_CHECKS=5000 go test -tags slow -count=1 -timeout 1h $$(git grep -l ottla/test/rapidseed -- '*_test.go' | xargs -n1 dirname | sort -u | sed 's|^|./|')
	git grep -oE '^func Fuzz\w+' -- '*_test.go' | sed -E 's|(.*)/[^/]*:func (.*)|go test -run ^$$ -fuzz ^\2$$ -fuzztime $(or $(INPUTS),100000x) -fuzzminimizetime 100x ./\1|' | sh -ex
	go test -tags slow -count=1 -timeout 1h -run TestJournalPowerCuts ./internal/storage -replay-cuts 1
	go test -tags slow -count=1 -timeout 1h -run TestModel ./internal/controller -seed $$(date +%s) -seeds 200000
	go test -tags slow -count=1 -timeout 1h -run TestModel ./internal/tiered/state -seed $$(date +%s)000000 -seeds 300000
	go test -tags slow -count=1 -timeout 1h ./test/sim -seed $$(date +%s) -seeds 40 -crashes 0
	go test -tags slow -count=1 -timeout 0 -v -run TestSystem ./test/sim/system -for $(or $(FOR),20m)
	go test -tags slow -count=1 -timeout 2h -v -run SurviveKill ./test/acceptance -kills 200 -seed $$(date +%s)
	go test -count=1 -timeout 2h -tags chaos -v -skip 'TestMigration|TestBrokerJoins' ./test/chaos -for 20m -cuts 50 -seed $$(date +%s)
	go test -count=1 -timeout 1h -tags conformance -parallel 4 -v ./test/conformance -retries 0

generate: ## the files that are made from Kafka's schemas
	go generate ./...

CHECKSUMS = git ls-files -z --cached --others --exclude-standard '*.go' | xargs -0 cksum
generated: ## runs go generate, and fails if that changes a file
	set -e; before=$$(mktemp); trap 'rm $$before' EXIT; $(CHECKSUMS) >$$before; \
	go generate ./...; \
	$(CHECKSUMS) | diff $$before - || { echo 'generated files were out of date; commit the new ones'; exit 1; }

bench: ## beside Apache Kafka, alternating in one run, as root; two to three hours, in pieces of 45 minutes that RESUME=1 continues; writes docs/explain/performance.md and the figures of the README. WORKLOADS, ROUNDS, ONLY, BASELINE, QUICK=1: test/bench/README.md
	go run ./test/bench

bench-mirror: build ## a mirror beside MirrorMaker 2: a backlog, the same at a round trip of 100 ms, the lag, and a failover; some minutes, as root. PARTS="backlog distant lag failover" picks parts. QUICK=1 only checks that it works
	go run ./test/bench/mirror $(if $(PARTS),-parts '$(PARTS)') $(if $(QUICK),-quick)

.PHONY: legacy bench-legacy
legacy: ## by hand, as root: each legacy API version beside Apache Kafka 3.9.1; old releases of sarama, kafka-go, the Java client, kcat and Burrow, and kafka-python's old protocols. RUN=regexp picks tests, such as TestClients/ottla/kcat
	go test -count=1 -tags legacy -timeout 30m -v -run '$(RUN)' ./test/legacy

bench-legacy: build ## a broker's CPU time for a GB by Produce 2, beside today's version; some minutes. QUICK=1 only checks that it works
	go run ./test/bench/legacy $(if $(QUICK),-mb 20)

.PHONY: kerberos
kerberos: ## by hand, as root: Java, librdkafka, sarama, commands and a mirror with tickets of MIT's KDC; a cluster of Apache Kafka with Kerberos is taken over. RUN=regexp picks tests
	go -C test/e2e test -count=1 -tags kerberos -timeout 30m -v -run '$(RUN)' ./kerberos

.PHONY: sign-in
sign-in: ## by hand: sign-in at Keycloak, the guide's block on nginx, and groups' ACLs after a return to Apache Kafka
	go test -count=1 -tags signin -timeout 30m -v ./test/signin

.PHONY: bench-tables
bench-tables: build ## Iceberg tables: CPU time beside Apache's Connect sink, memory, freshness, and a producer's latency. PARTS="freshness cpu memory state latency" picks parts. QUICK=1 only checks that it works
	go run ./test/bench/tables $(if $(PARTS),-parts '$(PARTS)') $(if $(QUICK),-quick)

.PHONY: bench-query
bench-query: build ## searches in 3 million records beside kcat with jq or grep, produce --key-field, and a producer's latency beside a search; some minutes. QUICK=1 only checks that it works
	go run ./test/bench/query $(if $(QUICK),-quick)

.PHONY: bench-http
bench-http: build ## records by HTTP beside Kafka's protocol and ottla produce; some minutes. QUICK=1 only checks that it works
	go run ./test/bench/http $(if $(QUICK),-quick)

.PHONY: bench-embedded
bench-embedded: ## ottlatest beside kfake: modules, the time to rebuild a test, and the time that it runs; two minutes
	test/bench/embedded/run.sh

.PHONY: bench-zones
bench-zones: build ## the bytes that cross zones for each byte written, with and without rack-aware clients and zstd; under a minute
	go run ./test/bench/zones

performance: ## docs/explain/performance.md and the figures of the README again, from the committed results
	go run ./test/bench -render
