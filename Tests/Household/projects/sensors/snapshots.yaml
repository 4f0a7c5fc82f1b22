# The step `failover` adds this file.
services:
  recorder:
    labels: {poise.protect: 10s, poise.failover: 10s}
