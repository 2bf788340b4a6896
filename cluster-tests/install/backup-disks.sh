# shellcheck shell=bash
# The part of newcomer.sh that follows docs/backup.md to another disk, and to a folder below /home.

# eventually PATTERN COMMAND...: waits until the command prints the pattern.
eventually() {
    for _ in $(seq 600); do
        "${@:2}" >printed 2>&1 || true
        ! grep -- "$1" printed || return 0
        sleep 0.1
    done
    cat printed
    exit 1
}

# move_backups HEADING FOLDER: follows the page. `stentor check` must warn until the unit is changed, and not afterwards.
move_backups() {
    sed -i '/^\[backups\]/,/^\[/{/^folder = /d}' /etc/stentor/stentor.toml
    configure backup.md "$1"
    eventually "systemd does not let the server write to $2" stentor check
    follow backup.md "$1" | tee followed
    [ "$(grep -c 'backups.folder' followed)" = 0 ]
    eventually "$2/stentor-" stentor backups list
}

cp /etc/stentor/stentor.toml before-disks.toml
mkdir disk /mnt/backup
mount -t tmpfs -o size=8g,mode=0755 disk disk
mount --bind disk /mnt/backup
move_backups "Back up to another disk" /mnt/backup/stentor

step "The server starts without that disk, and continues its backups once it is mounted"
systemctl stop stentor
umount /mnt/backup
systemctl start stentor
eventually "is not mounted" stentor status
chat both
mount --bind disk /mnt/backup
eventually "is made and verified" stentor backups create

step "A writable folder below the mount point stays empty"
systemctl stop stentor
umount /mnt/backup
install -d -o stentor /mnt/backup/stentor
systemctl start stentor
eventually "is not mounted" stentor backups create
rmdir /mnt/backup/stentor

move_backups "Back up to a directory below /home" /home/backups/stentor

step "The server starts without that folder"
systemctl stop stentor
rm -r /home/backups
systemctl start stentor
eventually "the backup failed" stentor status

cp before-disks.toml /etc/stentor/stentor.toml
rm -r /etc/systemd/system/stentor.service.d
systemctl daemon-reload
systemctl restart stentor
