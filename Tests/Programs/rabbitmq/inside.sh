# shellcheck shell=sh
# A second Erlang node finds the first one through epmd.
gosu rabbitmq rabbitmqctl -q list_queues name | grep -qx counts || fail 'rabbitmqctl does not show the queue'
