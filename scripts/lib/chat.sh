# Converse.js, the chat for browsers, as npm has it. To be sourced after need.sh.

readonly CONVERSE_VERSION=14.0.0
readonly CONVERSE_SHA256=634f31fa0f7b0e47f1abc60d870ff6805c737577399920ebe92da4c7e5bcaff0

# fetch_chat FOLDER: puts its files there, if they are not there already and this machine has npm. Fails without a word if not.
fetch_chat() {
    local folder=$1 draft
    [ ! -e "$folder/converse.min.js" ] || return 0
    [ -z "${STENTOR_NO_INSTALL-}" ] || return 1
    command -v npm >/dev/null || return 1
    say "fetching Converse.js $CONVERSE_VERSION"
    draft=$(mktemp -d "$(dirname "$folder")/chat.XXXXXX") || return 1
    if npm pack --silent --pack-destination "$draft" "converse.js@$CONVERSE_VERSION" >/dev/null 2>&1 &&
        echo "$CONVERSE_SHA256  $draft/converse.js-$CONVERSE_VERSION.tgz" | sha256sum --check --status &&
        tar -xzf "$draft/converse.js-$CONVERSE_VERSION.tgz" -C "$draft" --exclude='*.map' package/dist package/LICENSE; then
        mv "$draft/package/LICENSE" "$draft/package/dist"
        rm -rf "$folder"
        mv "$draft/package/dist" "$folder"
    fi
    rm -rf "$draft"
    [ -e "$folder/converse.min.js" ]
}
