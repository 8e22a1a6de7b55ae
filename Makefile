# make verify reads only, make fix writes. Nothing but Go, git and bash (and a C compiler for -race) is needed.

SEEDS ?= 2000

.PHONY: help core quick verify nightly fmt vet staticcheck tidy test race sim fix bench

help: ## show this
	@awk -F ':.*## ' '/^[a-z]+:.*## / { printf "%-14s%s\n", $$1, $$2 }' Makefile

core: ## the checks for an edit of internal/core, in under a minute
	go test -vet=off ./internal/core/...
	go test -vet=off ./internal/sim -run '^(TestMutantsFit|TestSeeds)$$' -from 2 -seeds 6

quick: ## the checks for use while working
	.ci/run quick

verify: ## what CI runs
	go mod tidy -diff
	.ci/run

nightly: ## fresh seeds, large searches, fuzzers, and builds for other platforms
	.ci/run nightly

fmt: ## list files that are not formatted
	@test -z "$$(gofmt -l .)" || { gofmt -l .; echo 'run: make fix'; exit 1; }

vet: ## go vet
	go vet ./...
	go -C test vet ./...

staticcheck: ## the version that tools/go.mod pins
	.ci/run staticcheck

tidy: ## the rules for the source tree, and go.mod
	go -C test test -count=1 ./tidy
	go mod tidy -diff
	go -C test mod tidy -diff

test: ## the quick tests
	go test ./...

race: ## tests of the packages with goroutines, under the race detector
	.ci/run race

sim: ## SEEDS=2000 fresh seeds through the simulator
	go test ./internal/sim -run 'TestSeeds$$' -seeds $(SEEDS) -fresh -timeout 60m -v

fix: ## format, and tidy every go.mod
	gofmt -w .
	@for m in $$(find . -name go.mod -not -path '*/testdata/*'); do \
		(cd $$(dirname $$m) && go mod tidy) || exit 1; done

bench: ## write latency and throughput next to this machine's limits
	cd bench && go run .
