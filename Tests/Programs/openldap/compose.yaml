services:
  app:
    image: programs/others
    restart: unless-stopped
    command: slapd -d 0 -u openldap -g openldap -f /slapd.conf
    ports: ["${PORT}:389"]
    volumes: ["./slapd.conf:/slapd.conf:ro", "data:/var/lib/ldap"]
volumes: {data: {}}
