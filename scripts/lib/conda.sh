# shellcheck shell=bash
# Installs programs that Debian lacks from conda-forge. To be sourced after need.sh.

# need_conda PROGRAM PACKAGE...: if there is no PROGRAM, installs the packages into target/conda/, and adds them to the PATH.
need_conda() {
    local folder=${CARGO_TARGET_DIR:-$PWD/target}/conda/$1 conda
    PATH=$folder/bin:$PATH
    ! command -v "$1" >/dev/null || return 0
    conda=$(command -v micromamba || command -v mamba || command -v conda) ||
        give_up "$1 is missing, and so is micromamba, which could install it"
    say "installing ${*:2}" >&2
    "$conda" create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "${@:2}" >/dev/null
}
