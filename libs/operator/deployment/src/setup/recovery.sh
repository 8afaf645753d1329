# shellcheck shell=sh
# Reports the copy of zk2kraft.toml for the cluster $2 on a controller's machine. It is in the folder $1, or beside the file that a
# controller's process or service names. It has commands that will run as root, so a file of another user does not count.
find_setup() {
    {
        echo "$1"
        { ps -eww -o args= && cat /etc/systemd/system/zk2kraft-*.service; } 2>/dev/null | sed -n 's|.* \(/[^ ]*\)/zk2kraft-[0-9]*\.properties.*|\1|p'
    } | while read -r folder; do
        find "$folder/" -maxdepth 1 -name 'zk2kraft-*.toml' -type f -uid "$(id -u)" ! -perm /022 -exec grep -lF -e "$2" {} + 2>/dev/null || true
    done | head -n 1 | while read -r path; do emit setup <"$path"; done
}
