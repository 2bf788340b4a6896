# shellcheck shell=bash
# Installs programs that Debian lacks from conda-forge. To be sourced at the root of the repository, after need.sh.

CONDA_FOLDER=$(realpath -m "${CARGO_TARGET_DIR:-target}/conda")
CONDA_CREATE=$PWD/scripts/lib/conda_create.py
RATTLER_VERSION=0.30.2

# Installs py-rattler, the conda project's library, for the distribution's Python. Debian has no client of conda-forge.
need_rattler() {
    local prefix=$CONDA_FOLDER/rattler-$RATTLER_VERSION
    [ ! -e "$prefix/installed" ] || return 0
    need_program /usr/bin/python3 python3
    # Debian keeps a part of the module `venv` in a package of its own.
    /usr/bin/python3 -c 'import ensurepip' 2>/dev/null || need_program python3-venv python3-venv
    /usr/bin/python3 -m venv --clear "$prefix" &&
        "$prefix/bin/python" -m pip install --quiet --disable-pip-version-check "py-rattler==$RATTLER_VERSION" &&
        touch "$prefix/installed"
}

# conda_create FOLDER PACKAGE...: replaces the folder with an installation of the packages.
conda_create() {
    local prefix=$1 conda create
    shift
    may_install "$1"
    say "installing $* from conda-forge" >&2
    if conda=$(command -v micromamba || command -v mamba || command -v conda); then
        create=("$conda" create --yes --quiet --override-channels --channel conda-forge --prefix)
    else
        need_rattler >&2 || give_up "cannot install $*: there is no micromamba, and py-rattler cannot be installed"
        create=("$CONDA_FOLDER/rattler-$RATTLER_VERSION/bin/python" "$CONDA_CREATE")
    fi
    rm -rf "$prefix"
    "${create[@]}" "$prefix" "$@" >/dev/null || give_up "cannot install $* from conda-forge"
}

# need_conda PROGRAM PACKAGE...: if there is no PROGRAM, installs the packages into target/conda/, and adds them to the PATH.
need_conda() {
    PATH=$CONDA_FOLDER/$1/bin:$PATH
    command -v "$1" >/dev/null || conda_create "$CONDA_FOLDER/$1" "${@:2}"
}
