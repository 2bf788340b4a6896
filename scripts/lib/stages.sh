# shellcheck shell=bash
# Stages of a longer run, and the count of tests over all of them. To be sourced. Stages may run side by side, so all that
# they know is in files. A script that is called by another one adds to the files of its caller.

if [ -z "${STENTOR_STAGES-}" ]; then
    STENTOR_STAGES=$(realpath -m "${CARGO_TARGET_DIR:-target}/stages")
    rm -rf "$STENTOR_STAGES"
    mkdir -p "$STENTOR_STAGES"
    export STENTOR_STAGES
    is_outermost=yes
fi

# stage NAME COMMAND...: runs the command with its output in a file, and prints one line with the time and the CPU time that
# it took. The latter lacks daemons, such as databases. If the command fails, the run goes on and fails at its end.
stage() {
    local name=$1 start=$SECONDS result=passed passed failed skipped inapplicable user system TIMEFORMAT='%0U %0S'
    local log=$STENTOR_STAGES/${name//[^[:alnum:]]/-}.log
    shift
    # The inner braces send the shell's report of a killed command to the log, not to the file with the times.
    { time { "$@"; } >"$log" 2>&1; } 2>"${log%.log}.cpu" || result=FAILED
    read -r user system <"${log%.log}.cpu"
    read -r passed failed skipped inapplicable < <(counts_of "$log")
    if [ "${CI-}" = true ] && [ "$skipped" != 0 ]; then
        failed=$((failed + skipped)) skipped=0
    fi
    [ "$failed" = 0 ] || result=FAILED
    # What does not even compile has counted nothing.
    [ "$result" = passed ] || [ "$failed" != 0 ] || failed=1
    echo "$passed $failed $skipped $inapplicable" >"${log%.log}.counts"
    {
        [ "$result" = passed ] || { printf '\n== %s failed. All its output is in %s\n' "$name" "$log" && failures_of "$log"; }
        grep --text -E '(^|: )skipped: ' "$log" | sort -u || true
    } >"${log%.log}.report"
    [ "$passed" = 0 ] || name+=" ($passed passed)"
    printf '%5d s  %5d s of CPU  %-6s  %s\n' $((SECONDS - start)) $((user + system)) "$result" "$name"
}

# counts_of LOG: the tests that passed, failed, were skipped, and are not applicable. It adds up the summaries of Rust's
# test programs, and others such as `3 passed, 0 failed, 1 skipped`. A trial prints `skipped:` if a program is missing,
# which is a failure in CI. A test prints `not applicable:` if no installation would help, as on a machine without IPv6.
counts_of() {
    awk '
        # A test may show the output of a program of its own. So only the last summary of a test program counts.
        function add() { passed += last_passed; failed += last_failed; skipped += last_skipped; last_passed = last_failed = last_skipped = 0 }
        /^test result: / { last_passed = $4; last_failed = $6; last_skipped = $8 }
        /^ +(Running|Doc-tests) / { add() }
        /^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ { passed += $1; failed += $3; skipped += $5 }
        /^skipped: / { skipped++; passed-- }
        /^not applicable: / { inapplicable++; passed-- }
        /^[0-9]+ not applicable$/ { inapplicable += $1 }
        END { add(); print passed + 0, failed + 0, skipped + 0, inapplicable + 0 }' "$1"
}

# failures_of LOG: the log without the progress of cargo, and without the tests that passed and their output.
failures_of() {
    awk '
        /^successes:$/ && !is_failing { is_hidden = 1 }
        /^failures:$/ { is_hidden = 0; is_failing = 1 }
        /^ +(Running|Doc-tests) / { is_hidden = is_failing = 0 }
        /^ +(Compiling|Checking|Documenting|Download(ing|ed)) |^test .* (ok( <.*>)?|for over 60 seconds)$|^(running [0-9]+ tests?)?$/ { next }
        /^test result: / || /^[0-9]+ passed, / { next }
        !is_hidden' "$1"
}

# slowest_tests: the 20 tests that took longest, with their stages. They ran beside others, so they took less CPU time.
slowest_tests() {
    awk '
        /^test .* <[0-9.]+s>$/ {
            stage = FILENAME
            gsub(/.*\/|\.log$/, "", stage)
            printf "%5d s  %s: %s\n", substr($NF, 2), stage, $2
        }' "$STENTOR_STAGES"/*.log | sort --reverse --numeric-sort | sed -n '1s/^/\nthe slowest tests:\n/; 1,20p'
}

# finish [NOTE]: prints the slowest tests, what failed or was skipped, the note, and the counts. Ends the script: with failure
# if anything failed.
finish() {
    [ -n "${is_outermost-}" ] || exit 0
    slowest_tests
    cat "$STENTOR_STAGES"/*.report
    awk -v note="${1-}" '
        { passed += $1; failed += $2; skipped += $3; inapplicable += $4 }
        END {
            print ""
            if (note != "") print note
            if (inapplicable) print inapplicable " not applicable"
            print passed " passed, " failed " failed, " skipped " skipped"
            exit failed != 0
        }' "$STENTOR_STAGES"/*.counts
    exit
}
