#!/usr/bin/env bash
# A private, throwaway S3 server whose bucket has versioning, which Garage lacks. It is used like s3.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/lib/need.sh
. scripts/lib/conda.sh

readonly version=2025.01.20
readonly folder=${CARGO_TARGET_DIR:-$PWD/target}/minio-$version
readonly minio=$folder/new/bin/minio

need_minio() {
    [ -x "$minio" ] || conda_create "$folder/new" "minio-server=$version"
}

# put PATH [BODY]
put() {
    curl -fs --noproxy '*' --max-time 10 -X PUT --aws-sigv4 aws:amz:us-east-1:s3 --user "$MINIO_ROOT_USER:$MINIO_ROOT_PASSWORD" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --data-binary "${2-}" "http://$address/$1" >/dev/null
}

start() {
    local dir=$1 host
    export MINIO_ROOT_USER=tests MINIO_ROOT_PASSWORD=secret$RANDOM$RANDOM MINIO_BROWSER=off MINIO_UPDATE=off
    # No other process listens at such an address.
    host=127.$((16 + RANDOM % 200)).$((RANDOM % 256)).$((1 + RANDOM % 254))
    address=$host:$((20000 + RANDOM % 10000))
    mkdir -p "$dir/data"
    "$minio" server --quiet --certs-dir "$dir/certs" --address "$address" "$dir/data" >"$dir/log" 2>&1 </dev/null &
    # shellcheck disable=SC2064 # The values are meant to be fixed now.
    trap "kill -9 $! 2>/dev/null || true; wait 2>/dev/null; rm -rf ${dir@Q}" EXIT
    until put files; do
        [ -n "$(jobs -r)" ] || give_up "MinIO does not start: $(tail -n 5 "$dir/log")"
        sleep 0.1
    done
    put 'files?versioning=' '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
    printf 'http://%s:%s@%s/files\n' "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD" "$address"
    cat >/dev/null
}

case "$#:${1-}" in
2:start) need_minio && start "$(realpath -m "$2")" ;;
1:install) need_program curl curl && need_minio ;;
*) give_up "usage: minio.sh start DIR, or minio.sh install" ;;
esac
