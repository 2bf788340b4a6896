# shellcheck shell=bash
# Installs the libraries that several trials use. To be sourced after need.sh.

source scripts/lib/toolchains.sh

# need_smack: downloads Smack, and names it in CLASSPATH.
need_smack() {
    local folder=${CARGO_TARGET_DIR:-$PWD/target}/smack pom=cluster-tests/clients/smack/pom.xml
    export CLASSPATH="$folder/*"
    need_java
    ! cmp --silent "$pom" "$folder/installed" || return 0
    need_maven
    say "downloading Smack"
    rm -rf "$folder"
    mkdir -p "$folder"
    cp "$pom" "$folder"
    (cd "$folder" && mvn --batch-mode --quiet validate dependency:copy-dependencies -DoutputDirectory=.)
    cp "$pom" "$folder/installed"
}

# need_backend_python: puts a Python first in PATH that has the generator of API clients, and the libraries for login tokens
# and webhooks.
need_backend_python() {
    local folder=${CARGO_TARGET_DIR:-$PWD/target}/backend
    need_venv "$folder" openapi-python-client==0.29.1 PyJWT==2.16.0 standardwebhooks==1.4.2
    export PATH=$folder/bin:$PATH
}

# play_story FILE ARGUMENT...: runs a story that builds on cluster-tests/product. It needs push-trial.sh.
play_story() {
    need_program openssl openssl
    scripts/lib/postgres.sh install
    need_packages cluster-tests/push "$TOOLS"
    need_backend_python
    NODE_PATH=$TOOLS/node_modules PYTHONPATH=$PWD/scripts/scale.d:$PWD/cluster-tests NO_PROXY=127.0.0.1 python3 -B "$@"
}
