# shellcheck shell=bash
# Shared by .ci/run and .ci/full.
export CI=${CI:-true} CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never} CARGO_TERM_PROGRESS_WHEN=never

# run_steps TARGET...: makes each target, goes on after a failure, and ends with the times and the skipped checks.
run_steps() {
    local target start result log report=() code=0
    log=$(mktemp)
    for target in "$@"; do
        printf '\n=== make %s\n' "$target"
        start=$SECONDS result=ok
        make "$target" </dev/null 2>&1 | tee -a "$log" || result=FAILED code=1
        report+=("$(printf '%-10s %-6s %5d s' "$target" "$result" "$((SECONDS - start))")")
        # Every later step would fail for the same reason.
        [[ $target != build || $result == ok ]] || break
    done
    printf '\n'
    printf '%s\n' "${report[@]}"
    printf '%-17s %5d s\n' total "$SECONDS"
    sed -n '/^SKIPPED: /p' "$log" | sort -u
    rm -f "$log"
    return "$code"
}
