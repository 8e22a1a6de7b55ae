# Shared by the scripts in this directory, which source it at the root of the repository.

core=github.com/jraft-go/jraft

# nested_modules prints the directory of every module but the root.
nested_modules() {
    find . -mindepth 2 -name go.mod -not -path '*/testdata/*' -exec dirname {} \; | cut -c 3- | sort
}

# published_modules prints those that users import, and that a release tags.
published_modules() { nested_modules | grep -E '^contrib/[^/]+$'; }

# serve_commit COMMIT DIR makes Go fetch this project from a new repository in DIR, whose branch main is COMMIT, and all other
# modules as always. The module cache is a new one, so that nothing unpublished gets into the real one.
serve_commit() {
    git init -q --bare -b main "$2/origin"
    git -C "$2/origin" fetch -q --tags "$PWD" "$(git rev-parse "$1^{commit}"):refs/heads/main"
    GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
    export GOPROXY GOMODCACHE="$2/modules" GOWORK=off GONOPROXY="$core" GONOSUMDB="$core"
    export GOFLAGS='-modcacherw -trimpath' # with -trimpath, the build cache does not depend on DIR
    local n=${GIT_CONFIG_COUNT:-0}
    export GIT_CONFIG_COUNT=$((n + 1)) "GIT_CONFIG_KEY_$n=url.file://$2/origin.insteadOf" "GIT_CONFIG_VALUE_$n=https://$core"
}
