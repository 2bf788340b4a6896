# shellcheck shell=bash
# Installs the libraries that several trials use. To be sourced after need.sh.

# need_smack: downloads Smack, and names it in CLASSPATH.
need_smack() {
    local folder=${CARGO_TARGET_DIR:-$PWD/target}/smack pom=cluster-tests/clients/smack/pom.xml
    export CLASSPATH="$folder/*"
    need_program javac default-jdk-headless
    ! cmp --silent "$pom" "$folder/installed" || return 0
    need_program mvn maven
    say "downloading Smack"
    rm -rf "$folder"
    mkdir -p "$folder"
    cp "$pom" "$folder"
    (cd "$folder" && mvn --batch-mode --quiet dependency:copy-dependencies -DoutputDirectory=.)
    cp "$pom" "$folder/installed"
}

# need_backend_python: puts a Python first in PATH that has the generator of API clients, and the libraries for login tokens
# and webhooks.
need_backend_python() {
    local generator=0.29.1
    local folder=${CARGO_TARGET_DIR:-$PWD/target}/backend-$generator
    if [ ! -e "$folder/installed" ]; then
        need_program python3 python3
        python3 -c 'import ensurepip' 2>/dev/null || need_program python3-venv python3-venv
        say "installing openapi-python-client $generator"
        python3 -m venv --clear "$folder"
        "$folder/bin/pip" install --quiet --disable-pip-version-check "openapi-python-client==$generator" PyJWT standardwebhooks
        touch "$folder/installed"
    fi
    export PATH=$folder/bin:$PATH
}
