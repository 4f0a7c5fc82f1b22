modules_enabled = {"saslauth"}
modules_disabled = {"s2s"}
c2s_require_encryption = false
log = {info = "*console"}

VirtualHost "test"
authentication = "anonymous"
