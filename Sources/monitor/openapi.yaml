openapi: 3.1.0
info:
  title: Poise monitor
  version: 0.5.0
  summary: The resource usage of one device and its apps, twice a second.
  description: |
    Served with HTTP/1.1 on the Unix socket `$POISE_RUN/monitor/monitor.sock` (default `/run/poise/monitor/monitor.sock`, mode 0660)
    only. No route changes anything.

    All values are parts per million of the device's totals, which are in `capacity`. **An unknown value is left out; it
    is never zero.** A value is unknown

    - in a container's first sample, and in the first after a restart or restore: CPU, disk and network are differences
      of two samples;
    - if Docker doesn't have it: disk with cgroups version 1, and with version 2 before anything was read or written;
      network with the network modes `none` and `host`; RAM if the kernel doesn't count it (`cgroup_enable=memory` on a
      Raspberry Pi);
    - if Docker did not answer for this container in time, or returned more than the device has.

    CPU is CPU time over elapsed time. RAM is the usage without the page cache, and with swap. Disk is bytes
    read and written, and network bytes received and sent, each per second. Both can exceed 1,000,000, because their
    totals are only configured.

    **The container.** `device.yaml` runs the image's default command with a read-only root file system. The container
    has Docker's socket at `/var/run/docker.sock`, the device's `/proc/meminfo` at `/host/meminfo`, its
    `/sys/fs/cgroup` at `/host/cgroup`, and its
    `/proc/1/mountinfo` at `/host/mountinfo`. The service's socket must belong to group 7700, and a socket of an earlier
    run may still be there. The container has no capabilities but SETUID and SETGID. The image has the label
    `poise.service=monitor`, and a program `monitor` on its `PATH`: `monitor health` exits with 0 unless `GET /health`
    fails.

    **Settings** are environment variables, and an empty one counts as unset. Lists have commas between their entries.

    | variable | default | goes into |
    |---|---|---|
    | `POISE_SAMPLE_INTERVAL_MS` | 500 | the time from one sample to the next |
    | `POISE_CPU_MILLICORES`, `POISE_RAM_BYTES` | as Docker reports | `capacity` |
    | `POISE_DISK_BYTES_PER_SECOND` | 50000000 | `capacity` |
    | `POISE_NETWORK_BYTES_PER_SECOND` | 125000000 | `capacity` |
    | `POISE_LABELS`, a list such as `floor=1,camera=` | none | `facts.labels` |
    | `POISE_PATHS`, `POISE_DATA`, lists of paths | none | `facts.paths`, `facts.dataFolders` |
    | `POISE_HOST_NETWORK`, `yes` or `no` | `no` | `facts.hostNetwork` |
    | `POISE_ACCEPT_MOVES`, `yes` or `no` | `yes` | `facts.checkpoints` |
    | `POISE_DOCKER_SOCKET` | `/var/run/docker.sock` | where Docker is read |
servers:
  - url: http://localhost
    description: The host name is ignored; connect to the Unix socket.
paths:
  /load:
    get:
      operationId: followLoad
      summary: The load matrix of each sample
      description: |
        The newest matrix, if there is one, then one for each sample (every 500 ms by default). After a reconnect it
        starts again with the newest. Nothing is sent while Docker can't be read. An empty line at least every 5 seconds
        shows that the connection is alive. A reader that is 16 samples behind is disconnected.
      responses:
        "200":
          description: One matrix per line, and empty lines.
          content:
            application/x-ndjson:
              schema: {$ref: "#/components/schemas/LoadMatrix"}
        default: {$ref: "#/components/responses/Problem"}
  /load/latest:
    get:
      operationId: latestLoad
      summary: The newest load matrix
      responses:
        "200":
          description: The newest matrix.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/LoadMatrix"}
        "503":
          description: Problem `no-sample`. The last sample failed, or there is none yet; `detail` contains the reason.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
        default: {$ref: "#/components/responses/Problem"}
  /health:
    get:
      operationId: health
      summary: Whether the device is measured, and if not, why
      description: |
        Checks: `docker` (whether Docker can be read: `warn` within 5 seconds of the last sample, then `fail`; `fail`
        before the first sample), `labels` (`warn` while the labels of running containers are ignored, and which) and
        `values` (always `pass`; names the values that this Docker doesn't report).
      responses:
        "200":
          description: The status is `pass` or `warn`.
          content:
            application/health+json:
              schema: {$ref: "#/components/schemas/Health"}
        "503":
          description: The status is `fail`.
          content:
            application/health+json:
              schema: {$ref: "#/components/schemas/Health"}
  /health/ready:
    get:
      operationId: ready
      summary: The same, for those that ask for readiness
      responses:
        "200":
          description: The status is `pass` or `warn`.
          content:
            application/health+json:
              schema: {$ref: "#/components/schemas/Health"}
        "503":
          description: The status is `fail`.
          content:
            application/health+json:
              schema: {$ref: "#/components/schemas/Health"}
  /metrics:
    get:
      operationId: metrics
      summary: Counters and gauges for Prometheus
      description: |
        `poise_monitor_samples_total`, `poise_monitor_sample_failures_total{reason}` (`unreachable`, `timeout`, `broken`,
        `refused`, `malformed`, `unmeasurable`), `poise_monitor_sample_duration_seconds` (of the last one),
        `poise_monitor_sample_seconds_total`, `poise_monitor_labels_ignored_total{reason}` (`app`, `service`,
        `incarnation`, `contradiction`, `duplicate`, `surplus`; once for each container and reason),
        `poise_monitor_values_missing_total{reason}` (`reset`, `implausible`, `unread`), `poise_monitor_apps`,
        `poise_monitor_services`, `poise_monitor_feed_readers`, `poise_http_problems_total{problem}`, and
        `poise_process_*`.
      responses:
        "200":
          description: Prometheus' text format, version 0.0.4.
          content:
            text/plain:
              schema: {type: string}
  /openapi.yaml:
    get:
      operationId: contract
      summary: This document
      responses:
        "200":
          description: This document.
          content:
            application/yaml:
              schema: {type: object}
components:
  responses:
    Problem:
      description: >-
        The error (RFC 9457). `not-found` for any other path, `method-not-allowed` with status 405 and the header Allow
        for any other method, `http-<status>` for an invalid HTTP request.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
  schemas:
    LoadMatrix:
      type: object
      description: |
        The load matrix: the state matrix S(APP, CPU, RAM, DISK, NETWORK, TIMESTAMP) of one device at one moment, after section 5 of
        "A Blockchain-based Decentralized Self-balancing Architecture for the Web of Things" (2019).
      required: [timestamp, device, apps, services, capacity, facts]
      properties:
        timestamp:
          type: integer
          format: int64
          description: Milliseconds since 1970-01-01 UTC by the device's own clock. Clocks of different devices differ.
        device:
          allOf: [{$ref: "#/components/schemas/Score"}]
          description: |
            The sum over all running and paused containers: apps, Poise's services and all others. It doesn't include
            processes outside containers, and counts traffic between two containers of the device twice. A value is left
            out if no container has it, and 0 only if there are no containers.
        apps:
          type: array
          maxItems: 1000
          description: |
            Running containers with the label `poise.app`, in ascending order of name. The label's value is the name.
            **The cluster starts an app again if it is missing here for 60 s.** Of several containers with one name
            only the one with the highest incarnation is included, and of these the newest. Paused containers are not,
            nor those with an invalid name or incarnation, or with both `poise.app` and `poise.service`.
          items: {$ref: "#/components/schemas/AppScore"}
        services:
          type: array
          maxItems: 16
          description: Running containers with the label `poise.service`, in ascending order of name. `incarnation` is 0.
          items: {$ref: "#/components/schemas/AppScore"}
        capacity: {$ref: "#/components/schemas/Capacity"}
        facts: {$ref: "#/components/schemas/Facts"}
        condition: {$ref: "#/components/schemas/Condition"}
        host:
          type: object
          description: What Docker's statistics don't tell. Plans work without any of it.
          properties:
            cpuSpeed:
              type: integer
              minimum: 0
              maximum: 65535
              description: megabytes that one core hashes in a second with libsodium's SHA-256
            cpuPressure: {type: integer, description: "`some avg10` of the device's cpu.pressure, in parts per million"}
            memoryMebibytes: {type: integer, minimum: 0, description: in use outside of containers}
            diskMegabytes: {type: integer, minimum: 0, description: the size of the disk with Docker's data}
        slowness:
          type: object
          description: >-
            Set with the cause `memory` if MemAvailable has been below 64 MiB within the last 15 s. In reports, gossip
            adds the other causes.
          required: [causes]
          properties:
            causes: {type: array, maxItems: 5, items: {type: string, enum: [failed-disk, disk, memory, docker, network]}}
    Score:
      type: object
      description: Parts per million of the device's total. Unknown values are left out.
      properties:
        cpu: {type: integer, minimum: 0}
        ram: {type: integer, minimum: 0}
        disk: {type: integer, minimum: 0}
        network: {type: integer, minimum: 0}
    AppScore:
      type: object
      required: [app, incarnation, score]
      properties:
        app:
          type: string
          pattern: "^[a-z0-9][a-z0-9._-]{0,62}$"
        incarnation:
          type: integer
          format: uint64
          minimum: 0
          description: From the label `poise.incarnation`; 0 without it.
        score: {$ref: "#/components/schemas/Score"}
    Capacity:
      type: object
      required: [cpuMillicores, ramBytes, diskBytesPerSecond, networkBytesPerSecond]
      properties:
        cpuMillicores: {type: integer, minimum: 1, description: "Thousandths of a core: as Docker reports, or the setting cpu-millicores."}
        ramBytes: {type: integer, format: int64, minimum: 1, description: "As Docker reports, or the setting ram-bytes."}
        diskBytesPerSecond: {type: integer, format: int64, minimum: 1, description: "The setting disk-bytes-per-second, by default 50,000,000."}
        networkBytesPerSecond: {type: integer, format: int64, minimum: 1, description: "The setting network-bytes-per-second, by default 125,000,000."}
    Condition:
      type: object
      description: |
        The state of the device as a whole, for the dashboard, for alerts, and for the check that a device has the free
        memory for a move. Unknown values are left out.
      required: [isSlowed, lacksVoltage, certificates]
      properties:
        memoryUsed: {type: integer, minimum: 0, description: "MemTotal less MemAvailable, in parts per million."}
        diskUsed:
          type: integer
          minimum: 0
          description: Parts per million of the disk with Docker's data, which holds the container's own root.
        diskWorn: {type: integer, minimum: 0, description: "Parts per million of an eMMC's life that are over."}
        temperature: {type: integer, description: "Of the CPU, in thousandths of a degree Celsius."}
        isSlowed: {type: boolean, description: "Whether heat or a weak power supply throttles the CPU."}
        lacksVoltage: {type: boolean, description: "Whether the power supply is too weak now."}
        certificates: {type: array, maxItems: 0, description: "Empty. gossip adds the certificates that expire soon."}
    Facts:
      type: object
      description: >-
        What Docker reports about the device, read again every minute and after a failure, and what its owner has configured.
      required: [architecture, kernel, engineVersion, storageDriver, checkpoints, pageSize, labels, paths, hostNetwork, features]
      properties:
        architecture: {type: string, maxLength: 32, description: "As Docker's /info names it.", examples: [aarch64]}
        kernel: {type: string, maxLength: 128}
        engineVersion: {type: string, maxLength: 64}
        storageDriver: {type: string, maxLength: 32}
        checkpoints: {type: boolean, description: "Whether Docker knows the runtime poise, which makes checkpoints, and the setting accept-moves is yes."}
        pageSize: {type: integer, description: Bytes.}
        labels:
          type: object
          description: >-
            The setting labels, for apps' constraints, and labels of monitor's own. `poise.format` is "6" for a
            monitor that keeps this version of the contract. Without it the device counts as one of the first release,
            and keeps the cluster from switching to a newer format. If Docker's volumes or a data folder are not on
            ext4, XFS or Btrfs, `poise.file-systems` names the types of all, such as volumes=ext4,/mnt/usb=exfat.
            `poise.address-bits` has the bits of a process's addresses, if they are fewer than 48 on aarch64, or 47 elsewhere.
          maxProperties: 64
          propertyNames: {pattern: "^[a-z0-9][a-z0-9_.-]{0,62}$"}
          additionalProperties: {type: string, maxLength: 255}
        paths:
          type: array
          description: "The setting paths: device nodes, files and folders that apps may use, in ascending order, each once."
          maxItems: 64
          items: {type: string, pattern: "^/.", maxLength: 255}
        dataFolders:
          type: array
          description: "The setting data: what lies below these folders moves with its apps. In ascending order; absent for none."
          maxItems: 64
          items: {type: string, pattern: "^/.", maxLength: 255}
        networkFolders:
          type: object
          description: >-
            The sources of the device's network file systems, such as nas:/media, by their mount points; absent for
            none. These are NFS, SMB, Ceph, GlusterFS, Lustre, SSHFS, rclone and JuiceFS, without Docker's own volumes.
          maxProperties: 64
          additionalProperties: {type: string, maxLength: 255}
        attachments:
          type: object
          description: >-
            What is plugged in now. If it is absent, the cluster takes every allowed path and network to be there.
          required: [hardware, networks, bareInterfaces]
          properties:
            hardware:
              type: object
              description: >-
                The paths that exist, of those below /dev in `paths` and of all in /dev/serial/by-id, /dev/v4l/by-id,
                /dev/input/by-id and /dev/snd/by-id. Each value is the device node that the path leads to.
              maxProperties: 128
              additionalProperties: {type: string, pattern: "^/dev/.", maxLength: 255}
            networks:
              type: array
              description: The IPv4 networks in which a wired interface has an address, such as 192.168.20.0/24.
              maxItems: 32
              items: {type: string}
            bareInterfaces:
              type: array
              description: The wired interfaces without an IPv4 address.
              maxItems: 32
              items: {type: string, maxLength: 15}
        hostNetwork: {type: boolean, description: "The setting host-network: whether apps may use the device's own network."}
        features:
          type: array
          description: >-
            The CPU's flags or Features, as /proc/cpuinfo names them. An app moves only to devices with all features of
            the device that it was started on. Readers ignore the names that don't decide which code a program runs, so
            a monitor may send all of them.
          items: {type: string}
          examples: [[aes, pmull, sha1, sha2, crc32, atomics]]
    Health:
      type: object
      required: [status, version, serviceId, checks]
      properties:
        status: {enum: [pass, warn, fail], description: The worst of the checks.}
        version: {type: string}
        serviceId: {const: monitor}
        checks:
          type: object
          additionalProperties:
            type: object
            required: [status]
            properties:
              status: {enum: [pass, warn, fail]}
              output: {type: string}
    Problem:
      type: object
      required: [type, title, status, detail]
      properties:
        type: {type: string, examples: ["urn:poise:problem:no-sample"]}
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
