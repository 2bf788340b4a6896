# shellcheck shell=bash
# Finds the versions of the system's libraries that programs need. To be sourced after need.sh.

# symbol_versions PREFIXES PROGRAM...: prints the versions that the programs need, such as GLIBCXX_3.4.30, in ascending
# order. PREFIXES is a regular expression.
symbol_versions() {
    objdump --private-headers "${@:2}" |
        awk -v pattern="^($1)_" '/^ +0x/ && NF == 4 && $4 ~ pattern { print $4 }' | sort --unique --version-sort
}

# newest_version PREFIX PROGRAM...: prints the number of the newest such version, or nothing if they need none.
newest_version() {
    symbol_versions "$@" | sed -n "s/^$1_\([0-9.]*\)$/\1/p" | tail -n 1
}

# dependency_on PACKAGE PREFIXES PROGRAM...: prints an entry of `Depends` for the oldest release of a library's package that
# has all versions that the programs need. Fails if the installed package lacks one: a compiler that is newer than the
# system's links against its own copy of the library.
dependency_on() {
    local package=$1 table version release oldest=
    shift
    # Only Debian and its derivatives have this table.
    if ! table=$(dpkg-query --control-show "$package:$(dpkg --print-architecture)" symbols 2>/dev/null); then
        echo "$package"
        return
    fi
    for version in $(symbol_versions "$@"); do
        release=$(awk -v symbol="$version@$version" '$1 == symbol { print $2 }' <<<"$table")
        [ -n "$release" ] ||
            give_up "the program needs $version, which this system's $package lacks; build it with the system's own GCC"
        dpkg --compare-versions "$release" le "$oldest" || oldest=$release
    done
    echo "$package${oldest:+ (>= $oldest)}"
}

# libraries_of PROGRAM...: prints what the programs need of glibc and libstdc++, for people.
libraries_of() {
    local prefix number versions=
    for prefix in GLIBCXX CXXABI; do
        number=$(newest_version "$prefix" "$@")
        [ -z "$number" ] || versions+=${versions:+ and }${prefix}_$number
    done
    echo "glibc $(newest_version GLIBC "$@")${versions:+, and a libstdc++ with $versions}"
}
