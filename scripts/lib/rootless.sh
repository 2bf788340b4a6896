# shellcheck shell=bash
# Lets root try Podman and buildah as an ordinary user. The script needs a mount namespace of its own, so that the machine's
# users and devices stay as they are.

# make_user FOLDER: gives the user `nobody` a home in this folder, and what a desktop or server gives a new user.
make_user() {
    USER_HOME=$1/home
    chmod 711 "$1"
    mkdir -p "$USER_HOME"/{run,.config/containers}
    # Debian 12's default is vfs, which copies each layer. Ubuntu's and Fedora's is overlay.
    printf '[storage]\ndriver = "overlay"\n' >"$USER_HOME/.config/containers/storage.conf"
    chown -R nobody:nogroup "$USER_HOME"
    echo nobody:200000:65536 >"$1/subordinate"
    mount --bind "$1/subordinate" /etc/subuid
    mount --bind "$1/subordinate" /etc/subgid
    # slirp4netns opens this device, which udev lets everybody do.
    mount -t tmpfs none /dev/net
    mknod --mode=666 /dev/net/tun c 10 200
}

# as_user COMMAND...: runs it as that user. Of the variables, it gets only CONTAINERS_CONF.
as_user() {
    setpriv --reuid=nobody --regid=nogroup --clear-groups env --ignore-environment PATH=/usr/sbin:/usr/bin HOME="$USER_HOME" \
        XDG_RUNTIME_DIR="$USER_HOME/run" ${CONTAINERS_CONF:+"CONTAINERS_CONF=$CONTAINERS_CONF"} "$@"
}
