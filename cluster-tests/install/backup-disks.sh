# shellcheck shell=bash
# The part of newcomer.sh that follows docs/backup.md to another disk, and to a folder below /home.

# move_backups FOLDER [HEADING]: follows the page with this folder, after the steps below HEADING. `stentor check` must warn
# until the unit is changed, and not afterwards.
move_backups() {
    sed "s|/mnt/backup/stentor|$1|g" "$HERE/backup.md" >"$HERE/own-folder.md"
    configure own-folder.md "Back up to another disk"
    eventually prints "systemd does not let the server write to $1" stentor check
    [ $# = 1 ] || follow backup.md "$2"
    follow own-folder.md "Back up to another disk" | tee followed
    [ "$(grep -c 'backups.folder' followed)" = 0 ]
    eventually prints "$1/stentor-" stentor backups list
}

cp /etc/stentor/stentor.toml before-disks.toml
mkdir disk /mnt/backup
mount -t tmpfs -o size=8g,mode=0755 disk disk
mount --bind disk /mnt/backup
move_backups /mnt/backup/stentor

step "The server starts without that disk, and continues its backups once it is mounted"
systemctl stop stentor
umount /mnt/backup
systemctl start stentor
eventually prints "is not mounted" stentor status
chat both
mount --bind disk /mnt/backup
eventually prints "is made and verified" stentor backups create

step "A writable folder below the mount point stays empty"
systemctl stop stentor
umount /mnt/backup
install -d -o stentor /mnt/backup/stentor
systemctl start stentor
eventually prints "is not mounted" stentor backups create
rmdir /mnt/backup/stentor

useradd --create-home keeper
chmod 755 ~keeper
move_backups ~keeper/backups "Back up to a directory below /home"

step "The server starts without that folder"
systemctl stop stentor
userdel --remove --force keeper
systemctl start stentor
eventually prints "the backup failed" stentor status

cp before-disks.toml /etc/stentor/stentor.toml
rm -r /etc/systemd/system/stentor.service.d
systemctl daemon-reload
systemctl restart stentor
