# shellcheck shell=sh
# Samba's processes share their tables through mapped files with locks, and send each other messages through sockets.
smbstatus --shares | grep -q share || fail 'the session is not listed'
smbcontrol smbd ping | grep -q PONG || fail 'smbd gets no messages'
smbclient -N //localhost/share -c 'put /etc/passwd file; get file /tmp/file' >/dev/null 2>&1
cmp -s /etc/passwd /tmp/file || fail 'a file is not stored'
rm /tmp/file
