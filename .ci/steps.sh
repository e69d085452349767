# shellcheck shell=bash
# Runs targets of the Makefile for .ci/run, .ci/nightly and .ci/release, and reports them.
export CI=${CI:-true} CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never} CARGO_TERM_PROGRESS_WHEN=never

cache=${MUSTER_CACHE:-$HOME/.cache/muster}
# Each step's last log, and the commit on which it last passed.
results=$cache/results
mkdir -p "$results"
report=$(mktemp)

# step TARGET: makes it and adds a line to the report. A step that skips a check fails.
step() {
    local start=$SECONDS log=$results/$1.log passed=$results/$1.passed result=ok
    printf '\n=== make %s\n' "$1"
    make "$1" </dev/null 2>&1 | tee "$log" || result=FAILED
    ! grep -q '^SKIPPED: ' "$log" || result="FAILED ($(grep -m 1 '^SKIPPED: ' "$log"))"

    if [[ $result == ok ]]; then
        git describe --always --dirty --exclude='*' >"$passed"
    elif [[ -e $passed ]]; then
        result+=", last passed at $(<"$passed")"
    fi
    printf '%-18s %5d s  %s\n' "$1" "$((SECONDS - start))" "$result" >>"$report"
}

# Builds the server that the other steps test. Without it they would all fail for the same reason.
build_server() {
    step test-server
    ! grep -q FAILED "$report" || finish
    export MUSTER_BIN=${MUSTER_BIN:-${CARGO_TARGET_DIR:-$cache/target}/testing/muster}
}

finish() {
    local code=0
    printf '\n%s\n%-18s %5d s\n' "$(<"$report")" total "$SECONDS"
    ! grep -q FAILED "$report" || code=1
    rm "$report"
    exit "$code"
}

# independent_steps 'TARGET...' [--list | TARGET...]: runs the named targets or else all, each whatever became of the others.
independent_steps() {
    local all=$1 target chosen
    shift
    if [[ ${1:-} == --list ]]; then
        rm "$report"
        # As JSON, for a workflow's matrix.
        echo "[\"${all// /\", \"}\"]"
        return
    fi

    for target in "$@"; do
        [[ " $all " == *" $target "* ]] || { rm "$report" && echo "there is no step $target: choose from $all" >&2 && exit 2; }
    done
    build_server
    read -ra chosen <<<"${*:-$all}"
    for target in "${chosen[@]}"; do step "$target"; done
    finish
}
