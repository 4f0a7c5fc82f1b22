# shellcheck shell=sh
# Samba's processes share their tables through mapped files with locks, and send each other messages through sockets.
smbstatus --locks | grep -q count || fail 'the open file is not listed'
smbcontrol smbd ping | grep -q PONG || fail 'smbd gets no messages'
smbclient -N //localhost/share -c 'rm count' 2>&1 | grep -q SHARING_VIOLATION || fail 'another client may remove the open file'
