FROM programs/more
RUN install -d -o nobody /share && mkdir -p /run/samba /var/log/samba /var/cache/samba
COPY smb.conf /etc/samba/
CMD ["tini", "--", "smbd", "--foreground", "--debug-stdout", "--no-process-group"]
