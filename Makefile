# Stint's chores. GNU make and Go are needed; gcc for the race detector.

GO         ?= go
PKG        ?= ./...
FUZZTIME   ?= 10s
BENCH      ?= .
COUNT      ?= 8
SOAKTIME   ?= 10m
BASE       ?= HEAD
BENCHTIME  ?= 200ms
LINT       := $(GO) tool -modfile=tools/go.mod staticcheck
MODULES     = $(patsubst %/go.mod,%,$(filter-out tools/go.mod,$(wildcard */go.mod)))

.DEFAULT_GOAL := help

.PHONY: help
help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 15
	@echo 'Variables: PKG FUZZTIME BENCH COUNT BASE BENCHTIME SOAKTIME, as in: make fuzz PKG=./gossip FUZZTIME=1m'

.PHONY: test
test: cc net services check ## check, then all tests with the race detector
	@GO="$(GO)" .ci/race $(PKG)
	$(GO) test -timeout 10m -run '^TestSeeds$$' ./internal/sim # of which the race detector leaves time for few
	@set -e; for dir in $(MODULES); do \
		echo "# module $$dir"; (cd $$dir && $(GO) vet ./... && GO="$(GO)" ../.ci/race ./...); \
	done

.PHONY: check
check: ## gofmt, go vet, staticcheck, and the architecture
	@unformatted=$$(gofmt -l .); if [ -n "$$unformatted" ]; then \
		echo "not formatted, run gofmt -w on:"; echo "$$unformatted"; exit 1; \
	fi
	$(GO) vet ./...
	$(LINT) ./...
	$(GO) test -count 1 ./test/arch

.PHONY: fuzz
fuzz: ## each fuzz target for FUZZTIME
	@GO="$(GO)" .ci/fuzz "$(FUZZTIME)" $(PKG)

.PHONY: bench
bench: redis ## Stint beside its peers, some ten minutes: tables and charts in bench/results and the README
	@GO="$(GO)" .ci/bench

.PHONY: bench-full
bench-full: redis ## the same with more rounds and larger sizes: an hour
	@GO="$(GO)" .ci/bench -full

.PHONY: bench-report
bench-report: ## the tables and charts anew, of what was measured before
	cd bench && $(GO) run ./cmd/report

.PHONY: bench-go
bench-go: ## Go benchmarks of PKG, COUNT interleaved rounds, in the form benchstat reads
	@for round in $$(seq $(COUNT)); do $(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -count 1 $(PKG) || exit 1; done

.PHONY: bench-compare
bench-compare: ## benchmarks BENCH of PKG, at BASE and here, COUNT rounds of BENCHTIME by turns; then benchstat
	@GO="$(GO)" .ci/compare "$(BASE)" '$(value BENCH)' "$(COUNT)" "$(BENCHTIME)" $(PKG)

.PHONY: soak
soak: net ## the simulator on fresh seeds for SOAKTIME, then processes under random faults for as long again
	@for dir in ./internal/sim ./cmd/stint; do \
		$(GO) test -list '^TestSoak$$' $$dir | grep -q '^TestSoak' || { echo "$$dir has no TestSoak"; exit 1; }; done
	STINT_SOAK=$(SOAKTIME) $(GO) test -run '^TestSoak$$' -count 1 -timeout 0 -v ./internal/sim
	STINT_SOAK=$(SOAKTIME) $(GO) test -run '^TestSoak$$' -count 1 -timeout 0 -v ./cmd/stint

.PHONY: chaos
chaos: net ## the tests with real processes in their long form: some five minutes
	STINT_SOAK=1m $(GO) test -run '^TestChaos' -count 1 -parallel 1 -timeout 0 -v ./cmd/stint

.PHONY: cc
cc: # the race detector is in C
	@.ci/cc

.PHONY: net
net: # tests cut real networks
	@.ci/packages ip=iproute2 tc=iproute2 nft=nftables

.PHONY: redis
redis: # a peer that is measured
	@.ci/packages redis-server

.PHONY: services
services: # tests start real servers
	@.ci/packages redis-server nginx caddy prometheus promtool=prometheus curl python3
