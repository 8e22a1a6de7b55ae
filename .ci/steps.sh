# The steps of .ci/run, which says in which order they run. Each is a function that runs with set -e at the root of the
# repository. $WORK is a directory for the whole run, and the file $RESULTS gets the outcome and the duration of each test.
. .ci/modules.sh

# gotest is go test, and notes which tests were skipped. It leaves go vet to the step of that name.
gotest() { go test -json -count=1 -vet=off "$@" | "$WORK/testlog" ${quiet:+-quiet} "$RESULTS"; }

# spend_memory collects garbage less often. That saves the simulator about a quarter of its time, and the compiler a tenth.
spend_memory() { export GOGC=400 GOMEMLIMIT=3GiB; }

# skip REASON ends a step that can't run here.
skip() { echo "$*"; exit 77; }

# packages_with PREFIX prints the packages of this module that have a test function whose name begins like that.
packages_with() { packages_matching "^func $1"; }

# packages_matching PATTERN [EXCEPT] prints those with a line in their tests that matches the first pattern, but not the second.
packages_matching() {
    go list -f '{{.ImportPath}} {{.Dir}}' ./... | while read -r package dir; do
        if grep -Ehs "$1" "$dir"/*_test.go | grep -Ev "${2:-^$}" >/dev/null; then echo "$package"; fi
    done
}

# long_tests prints the name of each long test: TestLong..., those that call slow.Test, and the patterns given to slow.Named.
# The simulator's scenarios are left to the step seeds.
long_tests() {
    grep -rhE --include='*_test.go' '^[[:space:]]slow\.Named\("' . | cut -d '"' -f 2
    grep -rE --include='*_test.go' '^func Test|^[[:space:]]slow\.Test\(t\)$' . | awk -F '[: (]' '
        $2 == "func" { name = $3 }
        ($2 != "func" || name ~ /^TestLong/) && name !~ /^Test(Scenario|Determinism)/ { print name }'
}

# in_modules 'DIRECTORY...' COMMAND... runs the command in each module. It goes on after a failure, and fails at the end.
in_modules() {
    local m code=0
    for m in $1; do
        (cd "$m" && "${@:2}") || { echo "--- failed in module $m"; code=1; }
    done
    return $code
}

in_every_module() { in_modules ". $(nested_modules)" "$@"; }

# The library and its test suites share the steps. All other modules are tested by the step modules.
in_library_and_suites() { in_modules '. test' "$@"; }
other_modules() { nested_modules | grep -Fvx test; }

# The module bench builds the server of etcd and two more libraries, and no user imports it. So a commit must only pass
# go vet and staticcheck there, and only if it changes that module. The step bench does the rest.
without_bench() { grep -Fvx bench; }

# checked_modules prints the modules for go vet and staticcheck.
checked_modules() {
    local files
    echo .
    if files=$(changed_files) && ! grep -q '^bench/.*\.go$' <<<"$files"; then nested_modules | without_bench; else nested_modules; fi
}

# The tests of this module need a browser, and mostly wait for it. The step browser runs them.
browser_module=examples/counter/uitest

need_history() {
    [[ $(git rev-parse --is-shallow-repository 2>/dev/null) == false ]] &&
        git cat-file -e dc34b9a 2>/dev/null || skip 'this is not a git clone with the whole history'
}

# install_in_ci PACKAGE... installs Debian packages, only as root in CI. Without them, the tests that need them are skipped.
# Steps that run side by side take turns.
install_in_ci() {
    [[ -n ${CI:-} && $(id -u) == 0 ]] && command -v apt-get >/dev/null || return 0
    flock "$WORK/apt.lock" "$WORK/limit" 240s bash -c 'apt-get update && apt-get install -y --no-install-recommends "$@"' - "$@" \
        >/dev/null 2>&1 || echo "could not install $*"
}

# changed_files prints the files that differ from the commit where this branch has left $BASE, committed or not.
# If the branch has no commit of its own, the files of the last commit count as changed.
changed_files() {
    local base
    base=$(git merge-base HEAD "${BASE:-main}" 2>/dev/null || git merge-base HEAD "origin/${BASE:-main}" 2>/dev/null) || return 1
    [[ $base != "$(git rev-parse HEAD)" ]] || base=$(git rev-parse -q --verify HEAD^) || return 1
    git diff --name-only "$base"
    git ls-files --others --exclude-standard
}

unknown_base='the changed files are unknown: use a clone with its history, and set BASE to the branch that this one began at'

# The command that the README gives its readers.
step_test() {
    local args
    args=$(awk '/^```/ { block = !block } block && sub(/^go test /, "") { sub(/ *#.*/, ""); print; exit }' README.md)
    [[ -n $args ]] || { echo 'README.md has no line "go test ..." in a code block'; return 1; }
    echo "README.md says: go test $args"
    quiet=1 gotest $args # a test that passes must print nothing
}

# The quick tests of the module test, which the README's command leaves out.
step_suites() { cd test && gotest ./...; }

need_race_detector() {
    local cc
    cc=$(go env CC)
    [[ $(go env CGO_ENABLED) == 1 ]] && command -v "${cc%% *}" >/dev/null || skip 'go test -race needs cgo and a C compiler'
}

# These packages gain nothing from the race detector: they have no goroutines, or only in long tests that it does not run.
unraced='/(internal/(sim|invariant|core)|test/(tidy|enumerate|explore|canary|catalogue|compat|deploy|kubernetes|systems|tenants|options|protections|matrix|careless|routine))'

# The tests named TestLong... that run under the race detector. The others would take too long there.
raced=(Chaos Unattended Attacks CertificatesRotate StreamsEndWithTheCertificate
    ReconnectsSoonAfterThePeerIsBack SimulateNamesTheMistake SimulateExplainsWhatMembersShow HostsOnline Placement
    BackupAndRestoreOfHosts BackupOfTooFewHostsIsRefused BackupPicksNoSideOfASplitGroup)
raced_pattern="^TestLong($(IFS='|'; echo "${raced[*]}"))\$"

# race ARGUMENT... is go test under the detector, which makes tests so slow that more of them at once would miss their deadlines.
race() { gotest -race -parallel 4 -timeout 30m "$@"; }

# With their slow tests, node, cluster and service can take over half an hour each beside other steps.
race_packages() { race -timeout 2h "$@" $(go list ./... | grep -Ev "$unraced"); }

race_long_tests() {
    JRAFT_LONG=1 race -run "$raced_pattern" $(packages_matching "^func ${raced_pattern//[$^]/}\(" | grep -Ev "$unraced")
}

# The detector needs a second compilation of all that it sees. So a commit must pass it only in the packages that run a member's
# goroutines, and in real processes that are killed. The step allrace has the others.
step_race() {
    local code=0
    need_race_detector
    spend_memory
    race ./{node,cluster,service,client,logmanager,snapshot} ./transport/... ./internal/{engine,member,net}/... || code=1
    JRAFT_LONG=1 in_modules test race -run '^TestLongChaos$' ./chaos || code=1
    return $code
}

step_allrace() {
    local code=0
    need_race_detector
    in_library_and_suites race_packages -run . || code=1
    in_library_and_suites race_long_tests || code=1
    return $code
}

step_compat() { spend_memory; cd test && JRAFT_LONG=1 gotest -run '^TestLong' -skip "$longest_pattern" -timeout 40m ./compat; }

# The steps long, compat and modules leave these tests to the step longest. Each has a smaller relative in the gate, which its comment names.
longest=(
    './cluster TestLongThousandGroupsSleepUntilTheirAlarms'              # TestGroupsSleepUntilTheirAlarms
    './cluster TestLongClusterConvergesAfterRandomFaults'                # TestHistories
    './cmd/raftctl TestLongDrillsCopyManyRecordsBack'                    # TestLongDrills
    './cmd/raftctl TestLongClusterTurnsTLSOn'                            # TestLongServiceTurnsTLSOn
    './examples/queue TestLongTutorialOutside'                           # TestTutorial
    './test/tidy TestLongFirstChange'                                    # TestSeeds and TestMutants, without the page
    './test/internal/history TestLongCrashes'                            # TestLongMoveOutlivesTheLeaderOfTheDirectory
    './test/internal/history TestLongHistories'                          # TestHistories
    './test/compat TestLongTooOldMemberIsRefused'                        # TestStreamOfTooOldAReleaseIsRefused
    './test/options TestLongEachValue'                                   # TestExtremeValues
    './test/tenants TestLongEveryProcessIsEmptiedInTurn'                 # TestLongCluster
    './test/tenants TestLongDeadProcessAndFullDisksAreReplaced'          # TestDrainReplacesADeadProcessBesideFullDisks
    './contrib/sofajraft TestChaos'                                      # TestCrashOfEitherLeader
    './contrib/hashicorp/check TestLongParentPassesWithTheNewestVersion' # the same tests with the oldest version
    './contrib/hashicorp/check TestLongScenariosPassWithTheReplaceLines' # the same tests with the changed import
)
longest_pattern="^($(printf '%s\n' "${longest[@]#* }" | paste -s -d '|' -))\$"

step_longest() {
    local entry code=0
    for entry in "${longest[@]}"; do
        JRAFT_LONG=1 in_modules "${entry% *}" gotest -run "^${entry#* }\$" -timeout 30m || code=1
    done
    return $code
}

# The long tests, except those of the steps compat and longest.
step_long() {
    local names
    spend_memory
    names=$(long_tests | sort -u | paste -s -d '|' -)
    { command -v mkfs.xfs && command -v mkfs.btrfs; } >/dev/null || install_in_ci xfsprogs btrfs-progs
    command -v nginx >/dev/null || install_in_ci nginx-light
    in_library_and_suites run_long_tests "^($names)\$"
}

run_long_tests() {
    JRAFT_LONG=1 gotest -run "$1" -skip "$longest_pattern" -timeout 30m \
        $(packages_matching '^func TestLong|^[[:space:]]slow\.(Test|Named)\(' "^func ${longest_pattern//[$^]/}\(" | grep -v /test/compat)
}

step_386() {
    [[ $(go env GOHOSTOS)/$(go env GOHOSTARCH) == linux/amd64 ]] || skip 'programs for 386 are only run on linux/amd64'
    export GOARCH=386
    go -C tools build -o "$WORK/probe386" ./testlog
    "$WORK/probe386" -h 2>/dev/null || skip 'this kernel does not run programs for 386'
    gotest -short -run . "${portable[@]}"
}

# The packages whose short tests also run on other processors.
portable=(./raft ./logmanager/... ./snapshot ./transport ./replicator ./ballotbox
    ./internal/{vfs,core,core/forward,member,member/apply,message,engine/replica} ./node)

# The commands at the root don't see the nested modules.
step_modules() {
    spend_memory
    command -v nginx >/dev/null || install_in_ci nginx-light
    JRAFT_LONG=1 in_modules "$(other_modules | without_bench | grep -Fvx "$browser_module")" gotest -skip "$longest_pattern" ./...
}

step_browser() {
    command -v chromium chromium-browser google-chrome google-chrome-stable chrome >/dev/null || install_in_ci chromium
    command -v nginx >/dev/null || install_in_ci nginx-light
    JRAFT_LONG=1 in_modules "$browser_module" gotest -timeout 30m ./...
}

step_bench() {
    local code=0
    JRAFT_LONG=1 in_modules bench gotest ./... || code=1
    go -C bench vet ./... || code=1
    staticcheck_in bench || code=1
    return $code
}

step_install() { need_history; .ci/install; }

step_release() { need_history; .ci/try-release; }

# The other command that the README gives its readers.
step_counter() { go run ./examples/counter; }

step_demos() {
    go run ./examples/counter --reconfigure
    go run ./examples/counter --kills 3 --duration 15s --tls --json
    go run ./examples/counter --snapshot-every 1000 --kills 2
}

# A stock client against the gRPC example.
step_grpcurl() {
    GOBIN=$WORK go install github.com/fullstorydev/grpcurl/cmd/grpcurl@latest || skip 'grpcurl could not be installed'
    PATH=$WORK:$PATH gotest ./examples/grpc -run TestGrpcurl
}

step_format() {
    local files
    files=$(gofmt -l .)
    [[ -z $files ]] || { echo "not formatted (make fix):"; echo "$files"; return 1; }
}

step_vet() {
    spend_memory
    in_modules "$(checked_modules)" go vet ./...
    go mod verify
}

# Go checks a module when it downloads it. This step reads all of them again.
step_checksums() { in_every_module go mod verify | uniq; }

step_staticcheck() { staticcheck_in "$(checked_modules)"; }

staticcheck_in() {
    spend_memory
    go -C tools build -o "$WORK/staticcheck" honnef.co/go/tools/cmd/staticcheck
    in_modules "$1" "$WORK/staticcheck" ./...
}

# The modules that users import must call no code with a known vulnerability. VULNDB names a mirror of the database.
step_govulncheck() {
    local database=${VULNDB:-https://vuln.go.dev} failure
    failure=$(curl -fsSL --max-time 30 -o /dev/null "$database/index/modules.json.gz" 2>&1) ||
        skip "the vulnerability database $database can't be reached: $failure"
    go -C tools build -o "$WORK/govulncheck" golang.org/x/vuln/cmd/govulncheck
    in_modules ". $(published_modules)" "$WORK/govulncheck" -db "$database" ./...
}

# The step cross leaves out linux/arm64, because the other platforms have all its files.
checked_platforms=(darwin/arm64 windows/amd64 freebsd/amd64 linux/arm)
platforms=("${checked_platforms[@]}" linux/arm64)

# Type checks find what fails to compile on another platform, without compiling its standard library and all dependencies.
step_cross() {
    spend_memory
    go -C tools build -o "$WORK/typecheck" ./typecheck
    in_library_and_suites "$WORK/typecheck" -platforms "${checked_platforms[*]}" ./...
    gotest -tags purego ./internal/prefetch
}

# The step cross finds all other mistakes, so one link for each platform is enough.
step_crossbuild() {
    local target
    for target in "${platforms[@]}"; do
        echo "$target"
        GOOS=${target%/*} GOARCH=${target#*/} go build -o "$WORK/raftctl" ./cmd/raftctl
    done
}

# The emulator has amd64's order of memory accesses, which is stronger than ARM's.
step_arm64() {
    command -v qemu-aarch64-static >/dev/null || install_in_ci qemu-user-static
    command -v qemu-aarch64-static >/dev/null || skip 'qemu-aarch64-static is not installed'
    GOARCH=arm64 CGO_ENABLED=0 gotest -short -run . -timeout 2h -exec qemu-aarch64-static ${ARM64_PACKAGES:-"${portable[@]}"}
}

# Both commands of the README, with the newest release of Go, or with the release that NEWEST_GO names, such as 1.27.3.
step_newestgo() {
    local version=${NEWEST_GO:-} code=0
    [[ -n $version ]] || version=$(go list -m -f '{{.Version}}' go@latest) || skip 'the newest Go is unknown: set NEWEST_GO'
    [[ go$version != "$(go env GOVERSION)" ]] || skip "Go $version is the installed one, with which the gate runs both commands"
    export GOTOOLCHAIN=go$version
    go version || skip "Go $version could not be fetched"
    step_test || code=1
    go run ./examples/counter || code=1
    return $code
}

# Both commands of the README, in a build for Windows. Set WINE_ROOT to a directory to keep Wine there for later runs.
step_wine() {
    local code=0
    [[ $(go env GOHOSTOS)/$(go env GOHOSTARCH) == linux/amd64 && $(id -u) == 0 ]] || skip 'it needs linux/amd64, and root'
    { command -v debootstrap && command -v ip; } >/dev/null || install_in_ci debootstrap debian-archive-keyring iproute2
    unshare --net --pid --fork --mount-proc ip link set lo up || skip 'it needs namespaces, and the program ip'
    export WINE_ROOT=${WINE_ROOT:-$WORK/wine}
    if [[ ! -x $WINE_ROOT/usr/bin/wine-stable ]]; then
        command -v debootstrap >/dev/null || skip 'debootstrap is not installed'
        echo "installing Debian 13 and its Wine in $WINE_ROOT"
        install_wine >"$WORK/wine.log" 2>&1 || { tail "$WORK/wine.log"; skip 'Wine could not be installed'; }
    fi
    # Each operation on a file is a round trip to Wine's server, which is slow on a busy machine.
    GOFLAGS="$(go env GOFLAGS) -timeout=40m" .ci/wine bash -euo pipefail -c '. .ci/steps.sh; step_test' || code=1
    .ci/wine go run ./examples/counter || code=1
    return $code
}

# The namespace takes the mounts of debootstrap with it, even after an interrupt.
install_wine() {
    unshare --mount debootstrap --force-check-gpg --variant=minbase trixie "$WINE_ROOT" &&
        chroot "$WINE_ROOT" apt-get install -y --no-install-recommends wine wine64
}

# Builds deploy/Dockerfile without a registry, and runs the image's programs.
step_image() {
    command -v buildah >/dev/null || install_in_ci buildah
    command -v buildah >/dev/null && [[ $(id -u) == 0 ]] || skip 'it needs buildah, and root'
    cd test && gotest -run '^TestDockerfile$' -timeout 30m ./deploy -image
}

# The Helm chart on a Kubernetes from packages, which has namespaces of its own and no route out.
step_kubernetes() {
    local kube=test/kubernetes/kube.sh lacks
    need_history
    export K=$WORK/kubernetes
    lacks=$($kube lacks | paste -s -d , -)
    [[ -z $lacks ]] || skip "its Kubernetes needs $lacks"
    $kube install >"$WORK/kube.log" 2>&1 || { tail "$WORK/kube.log"; skip 'the packages of its Kubernetes could not be fetched'; }
    PATH=$K/conda/bin:$K/deb/usr/bin:$PATH in_modules test gotest ./deploy
    PATH=$K/helm3/bin:$PATH in_modules test gotest ./deploy -run Chart
    trap "$kube down" EXIT
    trap 'exit 1' TERM INT
    $kube up || { tail "$K/run/up.log"; skip 'its Kubernetes does not start on this machine'; }
    test/kubernetes/run.sh
}

# Seeds count from 1, so that the same tree always gets the same answer.
step_seeds() {
    spend_memory
    JRAFT_LONG=1 gotest ./internal/sim -run '^TestScenario|^TestDeterminism' -timeout 0
    play_seeds -seeds "${SEEDS:-200}"
}

play_seeds() { go test -count=1 -vet=off ./internal/sim -run 'TestSeeds$' "$@" -timeout 0 -v; }

# The step seeds plays a sample of these cases.
step_pairs() { spend_memory; gotest ./internal/sim -run 'TestPairs$' -pairs 1 -timeout 0; }

# The step long plays the cells that have ever failed.
step_matrix() { cd test && gotest ./matrix -run '^TestMatrix$' -cells . -timeout 0; }

step_fresh() {
    spend_memory
    play_seeds -fresh -seeds "${SEEDS:-10000}"
    gotest ./internal/sim -run 'TestScenarioOffers$' -from "$(date +%s)" -offer-seeds $((${SEEDS:-10000} / 10)) -timeout 0
    gotest ./internal/sim -run 'TestScenarioPipelines$' -from "$(date +%s)" -pipeline-seeds $((${SEEDS:-10000} / 10)) -timeout 0
    gotest ./node -run TestPipelinesUnderFaults -pipeline-seeds 100 -timeout 0
}

step_histories() {
    go test -count=1 -vet=off ./internal/net/mesh -run TestNamesUnderFaults -from "$(date +%s)" -name-seeds 500 -timeout 0
    go test -count=1 -vet=off ./service/grpcservice -run TestHistory -seeds 50 -timeout 0
    JRAFT_LONG=1 go -C test test -count=1 -vet=off ./internal/history -run 'TestHistories|TestLongCrashes' \
        -histories "${HISTORIES:-1000}" -fresh -all-crashes -timeout 0
    JRAFT_LONG=1 go -C test test -count=1 -vet=off ./compat -run TestLongUpgradeOfBulkRoutes -from "$(date +%s)" -bulk-seeds 20 \
        -bulk-restarts 20 -timeout 0
}

step_routine() { cd test && gotest ./routine -run TestYears -years "${YEARS:-500}" -from "$(date +%s)" -timeout 0; }

step_scale() { JRAFT_LONG=1 go test -count=1 -vet=off ./cluster -run TestLongCostsGrow -large -timeout 0 -v; }

step_overload() { go -C test test -count=1 -vet=off ./chaos -run 'TestSlowCommands$' -slow-commands -parallel 4 -timeout 20m -v; }

step_slowness() {
    local code=0
    go test -count=1 -vet=off ./internal/sim -run TestScenarioSlowness -slowness-seeds 150 -timeout 0 || code=1
    go -C test test -count=1 -vet=off ./slowness -run Cluster -long-sleep || code=1
    go -C test test -count=1 -vet=off ./hangs -run HungFunction -load || code=1
    command -v nft >/dev/null || install_in_ci nftables iproute2
    go -C test test -count=1 -vet=off ./slowness -run LosesPackets -loss 10 -v || code=1
    go -C test test -count=1 -vet=off ./chaos -run 'TestBusyMachineMovesNoLeader|TestStarvedLeaderHandsOver' -soak "${SOAK:-30m}" -timeout 0 -v || code=1
    return $code
}

# Each fixed seed must pass, as in the step long. The fresh seeds of four tests share an allowance, so one process plays them.
step_protections() {
    local code=0 tests='TestGroups|TestClients|TestOverloads|TestSlowLeaders|TestLongLastRelease'
    export JRAFT_LONG=1
    cd test/protections # go test hides the output of a package that passes, unless it runs in that package's directory
    go test -count=1 -vet=off -run "$tests" -timeout 0 || code=1
    go test -count=1 -vet=off -run "$tests" -seeds "${SEEDS:-1000}" -fresh -timeout 0 || code=1
    return $code
}

step_bulk() {
    go -C contrib/pebblestate test -count=1 -vet=off ./internal/processes -run TestBackfillAndPurge -records 1000000 -timeout 0 -v &&
        go -C examples/pebble test -count=1 -vet=off . -run 'TestRefill$' -mib 1024 -timeout 0 -v
}

# A store through a year of snapshots, and a recovery from far back in the log.
step_aging() {
    go -C contrib/pebblestate test -count=1 -vet=off . -run TestAging -days 365 -timeout 0 -v &&
        go -C contrib/pebblestate test -count=1 -vet=off ./internal/processes -run TestDeletionIsUndone -writes 200000 -timeout 0 &&
        JRAFT_LONG=1 go test -count=1 -vet=off ./cmd/raftctl -run TestLongDrillsUndoAMistakeInACluster -cluster-recovery &&
        JRAFT_LONG=1 go test -count=1 -vet=off ./cmd/raftctl -run TestLongDrillsWithEachMachine -each-machine &&
        JRAFT_LONG=1 go test -count=1 -vet=off ./cmd/raftctl -run TestLongDrillsCopyManyRecordsBack -lost-records 100000 -timeout 0 &&
        go test -count=1 -vet=off ./logmanager -run TestArchiveUnderFaults -archive-seeds 1000 -timeout 0
}

# The archive through a shortage of room, on models and on real file systems.
step_wayback() {
    go test -count=1 -vet=off ./internal/disk/logarchive -run TestBudgetUnderFaults -budget-seeds 1000 -timeout 0
    [[ $(go env GOHOSTOS) == linux && $(id -u) == 0 ]] || skip 'real file systems need Linux, and root'
    { command -v mkfs.xfs && command -v mkfs.btrfs; } >/dev/null || install_in_ci xfsprogs btrfs-progs
    cd contrib/pebblestate && gotest ./internal/processes -run TestWayBackOnRealFileSystems -file-systems ext4,xfs,btrfs -timeout 0
}

step_canaries() {
    go test -count=1 -vet=off ./typed -run TestEditsCostAtMostTheCanary -edit-seeds 300 -timeout 0 &&
        cd test && JRAFT_LONG=1 gotest -timeout 0 ./canary -all-edits
}

# Package rafttest with every style of state machine and every bug. The step long runs a sample.
step_catalogue() {
    go test -count=1 -vet=off ./rafttest -run TestChaosEnds -chaos-seeds 200 -timeout 0 &&
        cd test && gotest -timeout 0 ./catalogue -run TestCatalogue -all-cases
}

step_explore() { go -C test test -count=1 -vet=off ./explore -run TestExploreLarge -large -timeout 0 -v; }

# These defects need seconds of a whole cluster each, or another compilation of a large package's tests. TestMutantsFit checks
# their texts for every commit.
costly_mutants='TestMutants$/^(histories|typed|pods|node|tests)'

step_mutants() { spend_memory; gotest ./internal/sim -run 'TestMutants$' -skip "$costly_mutants" -mutants all -timeout 0 "$@"; }

step_historymutants() { spend_memory; gotest ./internal/sim -run "$costly_mutants" -mutants all -timeout 0; }

# The part of the step mutants that a change can affect most: the defects of the changed files, or all of them if the
# simulator or its checkers have changed.
step_somemutants() {
    local files
    files=$(changed_files) || skip "$unknown_base"
    if grep -Eq '^internal/(sim|invariant)/' <<<"$files"; then
        step_mutants
        return
    fi
    files=$(grep '\.go$' <<<"$files" | paste -s -d , -) || skip 'no Go file has changed'
    step_mutants -mutants-in "$files"
}

# The steps of .ci/run quick are parts of those above.

step_surface() { cd test && JRAFT_LONG=1 gotest -run '^TestLong(API|Surface|Stored)$' -timeout 20m ./compat; }

step_someseeds() { spend_memory; gotest ./internal/sim -run 'TestSeeds$' -seeds "${SEEDS:-200}" -timeout 0; }

step_somemodules() {
    local files m code=0
    files=$(changed_files) || skip "$unknown_base"
    for m in $(other_modules); do
        if grep -q "^$m/" <<<"$files"; then (cd "$m" && gotest ./...) || code=1; fi
    done
    return $code
}

step_fuzz() { in_every_module fuzz_module; }

fuzz() { go test "$1" -run '^$' -fuzz "^$2\$" -fuzztime "${FUZZTIME:-60s}" -fuzzminimizetime 100x >"$WORK/fuzzer" 2>&1; }

fuzz_module() {
    local package names name code=0
    for package in $(packages_with Fuzz); do
        names=$(go test -list '^Fuzz' "$package" | grep '^Fuzz') || code=1
        for name in $names; do
            echo "$name"
            fuzz "$package" "$name" || code=1
            grep -v '^fuzz: elapsed' "$WORK/fuzzer"
        done
    done
    return $code
}
