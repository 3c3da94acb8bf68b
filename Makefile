# A menu. What a line does stands in tools/, so that it can be read, tested and run without make.
# ARGS goes to the command behind the target:  make up ARGS="--port 9000 --nodes-per-zone 2"   make unit ARGS="-k number"
.DEFAULT_GOAL := help
.PHONY: help up drill drill-stop test test-extended test-rotation test-full soak lint types unit property integration conformance fuzz parity test-clients test-compose test-kubernetes simulation sim sim-mutants chaos chaos-regions bench bench-peers figures proto generated docs clean

INSTALLED_FROM := pyproject.toml constraints.txt trizone/dynamo/_item_scan.c .venv/bin/python
READY_TO_RUN := .venv/.ready-to-run
READY_FOR_CONSOLE := .venv/.ready-for-console
READY_FOR_UP := $(if $(findstring --console,$(ARGS)),$(READY_FOR_CONSOLE),$(READY_TO_RUN))
READY_TO_DEVELOP := .venv/.ready-to-develop

help:                              ## this list
	@tools/help $(MAKEFILE_LIST)

up: $(READY_FOR_UP)                ## start a cluster on this machine and stay in the foreground
	@.venv/bin/trizone up $(ARGS)

drill: $(READY_FOR_CONSOLE)        ## kill nodes under load, with dashboards and a verdict; ARGS=--two-regions
	@.venv/bin/python -u -m tools.drill $(ARGS)

drill-stop: $(READY_TO_RUN)        ## remove the cluster and the dashboards that make drill leaves running
	@.venv/bin/python -u -m tools.drill --stop $(ARGS)

test: $(READY_TO_DEVELOP)          ## the quick verdict: every feature, a node kill and every release's interface
	tools/test standard $(ARGS)

test-extended: $(READY_TO_DEVELOP) ## the expensive cases, which CI runs after make test
	tools/test extended $(ARGS)

test-rotation: $(READY_TO_DEVELOP) ## the slow tests that CI runs for this commit; ARGS="--slice 3" or "--slice all"
	tools/test rotation $(ARGS)

test-full: $(READY_TO_DEVELOP)     ## all three, and clients, containers, mutants, slow cases and rolling upgrades
	tools/test full $(ARGS)

soak: $(READY_TO_DEVELOP)          ## endurance runs and seed sweeps, within a time budget: MINUTES=240
	tools/test soak $(if $(MINUTES),--budget=$(MINUTES)) $(ARGS)

lint: $(READY_TO_DEVELOP)          ## ruff: rules and format
	tools/lint

types: $(READY_TO_DEVELOP)         ## mypy, strict
	tools/types

unit: $(READY_TO_DEVELOP)          ## one part at a time, and the house rules
	tools/test unit $(ARGS)

property: $(READY_TO_DEVELOP)      ## properties over random input
	tools/test property $(ARGS)

integration: $(READY_TO_DEVELOP)   ## real processes on this machine
	tools/test integration $(ARGS)

conformance: $(READY_TO_DEVELOP)   ## boto3 against an endpoint; ARGS="--url URL" for one that runs already
	tools/test conformance $(ARGS)

test-clients: $(READY_TO_DEVELOP)  ## boto3, AWS CLI, lib-dynamodb, PynamoDB and others, each in an environment of its own
	tools/test clients $(ARGS)

fuzz: $(READY_TO_DEVELOP)          ## arbitrary bytes against HTTP, JSON, expressions, keys and DAX: SECONDS=600
	.venv/bin/python -m tests.fuzz $(or $(SECONDS),60) $(ARGS)

parity: $(READY_TO_DEVELOP)        ## the Parity Suite against a fresh cluster: PARITY_DIR=its directory, packages installed
	@.venv/bin/python tools/parity.py $(PARITY_DIR) $(ARGS)

simulation: $(READY_TO_DEVELOP)    ## a cluster under virtual time, network and disk
	tools/test simulation $(ARGS)

sim: $(READY_TO_DEVELOP)           ## many seeds of it: make sim SEED=first SEEDS=count JOBS=processes ARGS="--scenario regions"
	tools/sim seeds $(or $(SEED),1) $(or $(SEEDS),20) --workers $(or $(JOBS),2) $(ARGS)

sim-mutants: $(READY_TO_DEVELOP)   ## broken rules that the simulation must find
	tools/sim mutants $(ARGS)

chaos: $(READY_TO_DEVELOP)         ## killed and frozen processes under load; ARGS="-m slow" or "-m soak" for more
	tools/test chaos $(ARGS)

chaos-regions: $(READY_TO_DEVELOP) ## regions that die and come back under load; ARGS="-m soak" for the long form
	tools/test chaos-regions $(ARGS)

test-compose: $(READY_TO_DEVELOP)  ## deploy/compose.yaml in a container engine of its own; ARGS="-m slow" for more
	tools/test-compose $(ARGS)

test-kubernetes: $(READY_TO_DEVELOP) ## the Helm chart under load, on a contained Kubernetes or on TEST_CONTEXT
	tools/test-kubernetes $(ARGS)

bench-peers: $(READY_TO_DEVELOP)   ## make bench beside other servers of the API, which it installs; writes bench/results/
	.venv/bin/python -m bench.peers $(ARGS)

figures: $(READY_TO_DEVELOP)       ## measure this version, and write the tables of the README, performance.md and sizing.md
	.venv/bin/python -m bench.figures $(ARGS)

bench: $(READY_TO_DEVELOP)         ## requests per second, latency and CPU per request
	tools/bench $(ARGS)

proto: $(READY_TO_DEVELOP)         ## generate trizone/cluster/wire/ from proto/
	tools/proto

generated: $(READY_TO_DEVELOP)     ## the tables of commands, settings, figures and PartiQL, and the manifests for Kubernetes, from their sources
	.venv/bin/python tools/command_table.py
	.venv/bin/python tools/configuration.py
	.venv/bin/python tools/kubernetes_rules.py
	.venv/bin/python tools/partiql_tables.py
	helm=$$(tools/conda-program kubernetes-helm helm) || exit 0; .venv/bin/python tools/kubernetes_manifests.py "$$helm"
	.venv/bin/python -m bench.figures --render

docs: $(READY_TO_DEVELOP)          ## build the manual as a site in build/site; ARGS=serve shows it, with search
	.venv/bin/mkdocs $(or $(ARGS),build)

clean:                             ## remove what the tools made; keeps data
	tools/clean

# A link to the chosen Python. If that is gone or was upgraded, make installs again.
.venv/bin/python:

$(READY_TO_RUN): $(INSTALLED_FROM)
	tools/install run

$(READY_FOR_CONSOLE): $(INSTALLED_FROM)
	tools/install console

$(READY_TO_DEVELOP): $(INSTALLED_FROM)
	tools/install develop
