# shellcheck shell=sh disable=SC2016
echo '<?php echo opcache_get_status()["opcache_enabled"];' >/var/www/html/cache.php
soon '[ "$(curl -s localhost/cache.php)" = 1 ]' 'new connections or the cache of PHP do not work'
