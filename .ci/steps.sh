# shellcheck shell=bash
# Shared by .ci/run and .ci/full.
export CI=${CI:-true} CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never} CARGO_TERM_PROGRESS_WHEN=never

# A directory in which each target that passes leaves a file. Such a target is not made again.
PASSED=

# Targets that run at the lowest priority, beside the steps from the third to the last but one.
IDLE=

# run_target DIRECTORY TARGET: makes it, and records its output and its result in the directory.
run_target() {
    local start=$SECONDS result=ok
    # Another checkout may have replaced the server since, so that is always made.
    if [[ -n $PASSED && -e $PASSED/$2 && $2 != test-server ]]; then
        printf '%-17s passed in an earlier run\n' "$2" >>"$1/report"
        cat "$PASSED/$2" >>"$1/log"
        return
    fi
    printf '\n=== make %s\n' "$2"
    make "$2" </dev/null 2>&1 | tee -a "$1/log" "$1/$2.log" || result=FAILED
    [[ -z $PASSED || $result != ok ]] || sed -n '/^SKIPPED: /p' "$1/$2.log" >"$PASSED/$2"
    printf '%-17s %-6s %5d s\n' "$2" "$result" "$((SECONDS - start))" >>"$1/report"
}

# run_steps STEP...: goes on after a failure, and ends with the times and the skipped checks. A step is a target, or
# 'A & B C' for B and then C beside A. The first step builds the server that the others test.
run_steps() {
    local step target beside idle work
    work=$(mktemp -d)
    run_target "$work" "$1"
    shift
    # Every later step would fail for the same reason.
    ! grep -q FAILED "$work/report" || set --
    export MUSTER_BIN=${MUSTER_BIN:-${CARGO_TARGET_DIR:-${MUSTER_CACHE:-$HOME/.cache/muster}/target}/testing/muster}
    for step in "$@"; do
        # Even idle work slows the other thread of its core, and real collectors have deadlines.
        [[ $step != "${*: -1}" || -z ${idle:-} ]] || wait "$idle"
        if [[ $step == *'&'* ]]; then
            (for target in ${step#*&}; do run_target "$work" "$target"; done) >"$work/beside" &
            beside=$!
            run_target "$work" "${step%% *}"
            wait "$beside"
            cat "$work/beside"
        else
            run_target "$work" "$step"
        fi
        if [[ -z ${idle:-} ]]; then
            (
                chrt --idle --pid 0 "$BASHPID" || true
                for target in $IDLE; do run_target "$work" "$target"; done
            ) >"$work/idle" &
            idle=$!
        fi
    done
    [[ -z ${idle:-} ]] || cat "$work/idle"
    printf '\n%s\n%-24s %5d s\n' "$(<"$work/report")" total "$SECONDS"
    sed -n '/^SKIPPED: /p' "$work/log" | sort -u
    local code=0
    ! grep -q FAILED "$work/report" || code=1
    rm -rf "$work"
    return "$code"
}
