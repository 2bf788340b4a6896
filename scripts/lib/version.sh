# shellcheck shell=bash
# The version of the sources. To be sourced after need.sh.

# Prints the version that Cargo.toml names.
version_of_workspace() {
    sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml
}

# Prints that version if this commit can be released as it, and fails otherwise. STENTOR_TAG is the tag that has started
# the workflow.
version_of_release() {
    local version
    version=$(version_of_workspace)
    [ "${STENTOR_TAG:-v$version}" = "v$version" ] || give_up "the tag is $STENTOR_TAG, but Cargo.toml has the version $version"
    [ -z "$(git status --porcelain)" ] || give_up "there are changes that are not committed"
    git describe --exact-match --match "v$version" >/dev/null 2>&1 ||
        give_up "this commit lacks the annotated tag v$version. See docs/releasing.md"
    [ "$(awk '/^## / { print $2; exit }' CHANGELOG.md)" = "$version" ] || give_up "CHANGELOG.md does not begin with $version"
    grep -qxF "version: $version" packaging/helm/Chart.yaml || give_up "packaging/helm/Chart.yaml lacks the version $version"
    echo "$version"
}
