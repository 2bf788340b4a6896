# shellcheck shell=bash
# Provides Python, Node.js, Java and Maven in the versions that the project requires. To be sourced at the root of the
# repository, after need.sh.
#
# A machine's own program is used if its version fits. Otherwise one is installed below target/. Either way, the right one
# is then first in the PATH, also in a script that has sourced this file before another script installed it.

source scripts/lib/conda.sh

# Not 3.15: XEdDSA, which the migration trial needs for OMEMO, has no build for it, and SPADE does not support it.
PYTHON_VERSION=$(<.python-version)
NODE_VERSION=26
JAVA_VERSION=25
# conda-forge has no Maven 3.10, so it comes from Maven Central.
MAVEN_VERSION=3.10
MAVEN_RELEASE=3.10.3
MAVEN_SHA512=7d3df2acfb4fd2a6e0e2bd19509e336484cc7c205e6c26bdba4cf5656a6513ee64d97e8de0350eb484b8e905c9b4b0058b9a14086293fed788599b593a3c16ff

# Its folder bin/ has only links to the toolchains' commands. Those of conda-forge would also hide the system's `openssl`.
TOOLCHAINS=$(realpath -m "${CARGO_TARGET_DIR:-target}/toolchains")
[[ :$PATH: == *":$TOOLCHAINS/bin:"* ]] || PATH=$TOOLCHAINS/python/bin:$TOOLCHAINS/bin:$PATH

# link_commands FOLDER COMMAND...: puts these commands of the folder into the PATH.
link_commands() {
    local name
    mkdir -p "$TOOLCHAINS/bin"
    for name in "${@:2}"; do
        ln --symbolic --force "$1/$name" "$TOOLCHAINS/bin/$name"
    done
}

# need_toolchain CHECK INSTALLER: calls the installer if the check fails. Scripts that run at the same time wait for one
# installation.
need_toolchain() {
    ! "$1" || return 0
    mkdir -p "$TOOLCHAINS"
    {
        flock 8
        hash -r
        "$1" || "$2"
    } 8>"$TOOLCHAINS/lock" >&2
    hash -r
    "$1" || give_up "$2 has failed"
}

# is_at_least MINIMUM VERSION
is_at_least() {
    [ -n "$2" ] && printf '%s\n' "$1" "$2" | sort --version-sort --check=quiet
}

# is_required_python PROGRAM: whether it has the version in .python-version, and can make virtual environments.
is_required_python() {
    [ "$("$1" -c 'import ensurepip, sys; print(*sys.version_info[:2], sep=".")' 2>/dev/null)" = "$PYTHON_VERSION" ]
}

has_python() {
    is_required_python "$TOOLCHAINS/python/bin/python3"
}

# Even a machine's own Python gets an empty virtual environment, because pyenv's `python3` obeys .python-version only inside
# the repository, and tests leave it.
install_python() {
    local python installed=$CONDA_FOLDER/python/bin/python3
    for python in "python$PYTHON_VERSION" python3 "$installed"; do
        ! is_required_python "$python" || break
    done
    is_required_python "$python" || conda_create "$CONDA_FOLDER/python" "python=$PYTHON_VERSION"
    "$python" -m venv --clear --without-pip "$TOOLCHAINS/python"
}

# Makes `python3` the Python that .python-version names.
need_python() {
    need_toolchain has_python install_python
}

# need_venv FOLDER PIP_ARGUMENT...: makes a virtual environment in which `pip install` has run with these arguments. It is
# kept until they change, or a file of requirements among them, or .python-version.
need_venv() {
    local folder=$1 argument wanted=$PYTHON_VERSION
    shift
    for argument in "$@"; do
        [ ! -f "$argument" ] || argument=$(<"$argument")
        wanted+=$'\n'$argument
    done
    if [ -x "$folder/bin/python" ] && [ "$(cat "$folder/contents" 2>/dev/null)" = "$wanted" ]; then
        return 0
    fi
    may_install "$folder"
    need_python
    say "installing with pip: $*"
    python3 -m venv --clear "$folder"
    "$folder/bin/python" -m pip install --quiet --no-compile --disable-pip-version-check "$@" ||
        give_up "pip cannot install $*"
    echo "$wanted" >"$folder/contents"
}

has_node() {
    command -v npm >/dev/null && is_at_least "$NODE_VERSION" "$(node --print process.versions.node 2>/dev/null)"
}

install_node() {
    conda_create "$CONDA_FOLDER/node" "nodejs=$NODE_VERSION"
    link_commands "$CONDA_FOLDER/node/bin" node npm
}

# Provides `node` and `npm`.
need_node() {
    need_toolchain has_node install_node
}

has_java() {
    local program
    for program in java javac; do
        is_at_least "$JAVA_VERSION" "$("$program" --version 2>/dev/null | awk 'NR == 1 { print $2 }')" || return 1
    done
}

install_java() {
    conda_create "$CONDA_FOLDER/java" "openjdk=$JAVA_VERSION"
    link_commands "$CONDA_FOLDER/java/bin" java javac keytool
}

# Provides `java`, `javac` and `keytool`.
need_java() {
    # Maven and Keycloak would prefer the Java that it names.
    unset JAVA_HOME
    need_toolchain has_java install_java
}

has_maven() {
    is_at_least "$MAVEN_VERSION" "$(mvn --batch-mode --version 2>/dev/null | awk '/^Apache Maven/ { print $3 }')"
}

install_maven() {
    local name=apache-maven-$MAVEN_RELEASE archive=$TOOLCHAINS/maven.tar.gz
    may_install Maven
    need_program curl curl ca-certificates
    say "installing Maven $MAVEN_RELEASE"
    curl --fail --silent --show-error --location --output "$archive" \
        "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN_RELEASE/$name-bin.tar.gz" ||
        give_up "Maven cannot be downloaded"
    sha512sum --check --status <<<"$MAVEN_SHA512  $archive" || give_up "$archive has the wrong checksum"
    tar --extract --file "$archive" --directory "$TOOLCHAINS"
    rm "$archive"
    link_commands "$TOOLCHAINS/$name/bin" mvn
}

# Provides `mvn`, and Java.
need_maven() {
    need_java
    need_toolchain has_maven install_maven
}
