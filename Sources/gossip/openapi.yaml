openapi: 3.1.0
info:
  title: Poise gossip
  version: 0.5.0
  description: >-
    Holds the device's key, signs messages, exchanges them with other devices, and keeps the newest report of every node.
    It listens on the Unix socket `$POISE_RUN/gossip/gossip.sock` for this device's other services, and on TCP port 7700
    (`POISE_GOSSIP_PORT`) for other devices. Each operation names its listener. Both speak HTTP/1.1.


    TCP needs TLS 1.3 with a client certificate. Both certificates have the Ed25519 key of their node and are signed with it. Only
    members of the site get answers. Invited devices and former members may use `GET /node` and `POST /link`. An invited device shows its
    encoded *join* in the extension 2.25.138403419048213101997483632358149122316 of its certificate. The connections of everybody else
    are closed after the handshake. A change needs a message signed with the key of the node that it changes.

    Errors are problem details (RFC 9457); the last part of `type` is the code named below. Every operation can also respond with
    500 `internal-error`.
servers:
  - url: http://gossip
    description: the Unix socket; the host name is ignored
  - url: https://{device}:{port}
    description: the TCP port, for other devices
    variables:
      device: {default: pi1}
      port: {default: "7700"}
paths:
  /node:
    servers: &both
      - {url: "http://gossip", description: the Unix socket}
      - {url: "https://device:7700", description: the TCP port}
    get:
      summary: This node's identity and addresses (socket and TCP)
      parameters:
        - name: Poise-Address
          in: header
          description: >-
            On TCP, `host:port` of the caller's own gossip. It is used after a node has answered there. An invalid address is
            ignored.
          schema: {type: string}
      responses:
        "200":
          description: this node
          content:
            application/json:
              schema: {$ref: "#/components/schemas/NodeInfo"}
  /access:
    put:
      summary: Set which devices may connect (socket)
      description: >-
        Planner derives it from the chain. Gossip stores it. Before the first request nobody may connect.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [isOpen, members, formerMembers, usedInvitations]
              properties:
                isOpen: {type: boolean, description: "whether all devices may connect, while several found a site"}
                newestFormat: {type: [integer, "null"], minimum: 1, description: "the newest format that planner reads; 1 if it is missing"}
                format: {type: [integer, "null"], minimum: 1, description: "the site's format; 1 if it is missing"}
                members: {type: array, items: {$ref: "#/components/schemas/NodeID"}}
                formerMembers: {type: array, items: {$ref: "#/components/schemas/NodeID"}}
                genesis: {type: string, description: the chain that invitations must be for}
                operatorKey: {type: string, description: the key that must have signed them}
                operatorKeys: {type: array, items: {type: string}, description: "if set, these take the place of operatorKey"}
                usedInvitations: {type: array, items: {type: string}, description: keys of invitations that are not valid any more}
                addresses: {type: [array, "null"], items: {type: string}, description: "where the other members answered last, as `host:port`"}
                ownAddress: {type: [string, "null"], description: "this device's address in the chain. While it has another one, gossip broadcasts that"}
                join: {type: string, contentEncoding: base64, description: what this device shows to members if it is invited}
                electorate:
                  type: [object, "null"]
                  description: who decides the next block. After the loss of its signing ledger, gossip asks these before it signs
                  required: [voters, quorum]
                  properties:
                    voters: {type: array, items: {$ref: "#/components/schemas/NodeID"}}
                    quorum: {type: integer, description: so many of their votes decide}
                quiet:
                  type: [object, "null"]
                  description: >-
                    Set in a quiet site. gossip then keeps connections to its neighbours only, pings them, sends a transaction that calls
                    one that is silent, and reports only news.
                  required: [devices, absentAfter, reportInterval]
                  properties:
                    devices:
                      type: array
                      description: the members, in ascending order of key
                      items:
                        type: object
                        required: [id, isVoter, isAbsent]
                        properties:
                          id: {$ref: "#/components/schemas/NodeID"}
                          address: {type: [string, "null"], description: "`host:port` of its gossip"}
                          isVoter: {type: boolean}
                          isAbsent: {type: boolean}
                          call: {enum: [1, 2, 3, null], description: "the cause of the call that it has not answered yet"}
                    absentAfter: {type: integer, minimum: 3000, maximum: 3600000, description: milliseconds}
                    reportInterval: {type: integer, format: int64, description: "milliseconds after which this device reports without news; 0 while the chain wants all its reports"}
                    lease:
                      type: [object, "null"]
                      description: set while this device fences apps, for /heartbeats
                      required: [voters, absentAfter]
                      properties:
                        voters: {type: integer, description: how many other voters must answer a ping}
                        absentAfter: {type: integer, format: int64, description: milliseconds}
      responses:
        "204": {description: it is in effect}
        "400":
          description: "`invalid-json`"
          content: &problem
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
  /rotation:
    post:
      summary: Make another key for this device (socket)
      description: >-
        Gossip goes on with the present key until a block has the new one. Then it starts again with that. Until then, each request returns the
        same key.
      responses:
        "200":
          description: what a transaction must hold
          content:
            application/json:
              schema:
                type: object
                required: [rotation]
                properties:
                  rotation: {type: string, contentEncoding: base64, description: an encoded key rotation}
        "503":
          description: "`not-founded`: this device is not in a site yet"
          content: *problem
  /heartbeats:
    get:
      summary: Until when pings prolong this device's lease (socket, feed)
      description: >-
        While `quiet.lease` of /access is set, a line comes about once a second when enough voters have answered. It
        prolongs only a lease that has not lapsed. An empty line every five seconds keeps the connection alive.
      responses:
        "200":
          description: one heartbeat a line
          content:
            application/x-ndjson:
              schema:
                type: object
                required: [leaseUntil]
                properties:
                  leaseUntil: {type: integer, format: int64, description: "milliseconds of the device's monotonic clock"}
  /phase:
    put:
      summary: Announce that this device is about to stop (socket)
      description: >-
        Gossip sends a report with the phase at once. The phase holds until gossip starts again, and for ten minutes at most. `ending`
        replaces only `running`; gossip announces it itself at SIGTERM.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [phase]
              properties:
                phase: {$ref: "#/components/schemas/RunPhase"}
      responses:
        "204": {description: the reports have it from now on}
        "400":
          description: "`invalid-json`"
          content: *problem
  /key-claim:
    post:
      summary: Go on with this disk, though the key was used with a newer one (socket)
      description: >-
        A device with a conflict of the kind `older` or `clone` is held. It refuses to sign, publish or receive, with 409 `key-in-use`.
        This request ends that, and also a conflict of the kind `restored`, and the wait for other members after the loss of the signing ledger.
      responses:
        "204": {description: this device has no conflict}
        "409":
          description: "`key-in-use`: the other device with this key still works"
          content: *problem
  /migrator:
    put:
      summary: Set the public key of this device's migrator (socket)
      description: Reports tell it to the other devices. Gossip stores it.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [key]
              properties:
                key: {type: string, pattern: "^[0-9a-f]{64}$"}
                newestFormat: {type: [integer, "null"], minimum: 1, description: "the newest format that migrator reads; 1 if it is missing"}
                allowsMaintenance: {type: [boolean, "null"], description: "whether the site may update this device's system"}
                hasRestored: {type: [boolean, "null"], description: "whether this device has saved and restored a running program; true if it is missing"}
                tunnelKey: {type: [string, "null"], description: "its public key for WireGuard in base 64, or `none`; reports have it as the label poise.wireguard"}
                holding: {type: [string, "null"], description: "`none` if it can't hold packets; else the placement's fenceSession that it enforces (or 0), a slash, and a number that it changes to get a block; reports have it as the label poise.holding"}
                hasOperatorKey: {type: [boolean, "null"], description: "whether this device has the operator's key; its reports have the label poise.operator then"}
                hasAddress: {type: [boolean, "null"], description: "whether this device has the site's address; its reports have the label poise.address then"}
                addressConflict: {type: [string, "null"], description: "the hardware address of another host that has it, for the label poise.address-conflict"}
                storage:
                  type: [object, "null"]
                  description: reports have it from format 4 on, unless it exceeds their limits
                  required: [sizes, fullDisks, hasMissedChange, strayFolders, missingDisks]
                  properties:
                    sizes:
                      type: array
                      description: of the files that move with each app
                      items:
                        type: object
                        required: [app, megabytes]
                        properties: {app: {type: string}, megabytes: {type: integer, minimum: 0, maximum: 4294967295}}
                    fullDisks:
                      type: array
                      items:
                        type: object
                        required: [path, percent]
                        properties: {path: {type: string}, percent: {type: integer, minimum: 0, maximum: 255}}
                    hasMissedChange: {type: boolean, description: "whether the kernel has failed to report a change of a file"}
                    strayFolders: {type: array, items: {type: string}, description: "with new files, though their app has moved away"}
                    missingDisks: {type: array, items: {type: string}, description: "mount points of apps' data at which nothing is mounted"}
                    engagedApps: {type: [array, "null"], items: {type: string}, description: "in which a move would end a command or reset a connection"}
                    setAsideMegabytes: {type: [integer, "null"], minimum: 0, description: "of states of data that only the operator removes, once they are large"}
                certificates:
                  type: [array, "null"]
                  description: of apps on this device, if nobody has renewed them in time
                  items:
                    type: object
                    required: [app, end]
                    properties:
                      app: {type: string}
                      end: {type: integer, description: "milliseconds since 1970"}
      responses:
        "204": {description: the next report has it}
        "400":
          description: "`invalid-json`"
          content: *problem
        "503":
          description: "`disk-busy`: the disk has failed, and no report is sent"
          content: *problem
  /peers:
    servers: *both
    get:
      summary: The peers of this node, sorted by name and key (socket and TCP)
      responses:
        "200":
          description: the peers, also disconnected ones
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/Peer"}
  /scores:
    get:
      summary: The newest report of every node, also of this one, sorted by name and key (socket)
      responses:
        "200":
          description: the reports
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/Scores"}
  /messages:
    get:
      summary: Read the site's messages as a feed, also this node's own (socket)
      description: >-
        The feed begins with the kept messages, oldest first. These are the newest report of each node, and the last 4096 other
        messages or 32 MiB of them. Then it sends each new message. With a cursor it begins after that line. An invalid cursor, or
        one from before gossip's last start, is ignored. An empty line every five seconds is a heartbeat. A reader that is too slow
        is disconnected and can resume with its last cursor. Messages for one other node are not in the feed.
      parameters:
        - name: kinds
          in: query
          description: kinds of messages, separated by commas; without it, all
          schema: {type: string, examples: ["report,vote"]}
        - name: cursor
          in: query
          description: the `cursor` of the last line that was read
          schema: {type: string}
      responses:
        "200":
          description: one message a line
          content:
            application/x-ndjson:
              schema: {$ref: "#/components/schemas/FeedMessage"}
        "400":
          description: "`unknown-kind`"
          content: *problem
    post:
      summary: Sign and send a message (socket)
      description: >-
        It goes to all nodes, or to the node in `to` if it is connected. The response does not confirm the delivery.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/PublishRequest"}
      responses:
        "200":
          description: the signed message
          content:
            application/json:
              schema: {$ref: "#/components/schemas/SignedMessage"}
        "400":
          description: "`invalid-json`, `reserved-kind` (only gossip publishes reports)"
          content: *problem
        "413":
          description: "`body-too-large` (more than 2 MiB), `payload-too-large` (more than 1 MiB)"
          content: *problem
        "503":
          description: "`disk-busy`: too much waits for the disk, or it has failed. For the kind `election`, also while it stalls"
          content: *problem
  /sign:
    post:
      summary: Sign something for the chain with this device's key (socket)
      description: >-
        Gossip stores votes and proposals before it signs them, and refuses conflicting ones. The same bytes can be signed again. A
        signed vote is also sent to all nodes, so it needs no second request.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SigningRequest"}
      responses:
        "200":
          description: the signature
          content:
            application/json:
              schema:
                type: object
                required: [signer, signature]
                properties:
                  signer: {$ref: "#/components/schemas/NodeID"}
                  signature: {$ref: "#/components/schemas/Signature"}
        "400":
          description: >-
            `invalid-json`, `not-signable` (the bytes don't match the purpose), `wrong-site` and `not-a-member`
            (of a genesis)
          content: *problem
        "409":
          description: >-
            `conflicting-vote` (another vote in the same step, an earlier one, or another proposal in the same or an
            earlier round), `conflicting-genesis` (this key has signed another genesis, or votes in another chain),
            `bad-recovery` (the operator did not sign it), `no-operator` (gossip doesn't know the operator's key)
          content: *problem
        "413":
          description: "`body-too-large`: more than 2 MiB"
          content: *problem
        "503":
          description: "`disk-busy`: too much waits for the disk"
          content: *problem
  /vrf:
    post:
      summary: Make a VRF proof with this device's second key (socket)
      description: >-
        A verifiable random function, ECVRF-EDWARDS25519-SHA512-TAI of RFC 9381. The same input always has the same proof. Nobody
        can predict the output without the key, and everybody can verify the proof with `vrf` of `/node`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [input]
              properties:
                input:
                  type: string
                  contentEncoding: base64
                  description: >-
                    at most 256 bytes, with the text `poise/draw/1`, the hash of the genesis, the height of the next block as u64, and
                    the chain's seed before it
      responses:
        "200":
          description: the key and its proof
          content:
            application/json:
              schema:
                type: object
                required: [key, proof]
                properties:
                  key: {$ref: "#/components/schemas/VRFKey"}
                  proof: {type: string, pattern: "^[0-9a-f]{160}$", description: "`pi_string` of RFC 9381"}
        "400":
          description: "`invalid-json`, `invalid-vrf-input` (the bytes are not a VRF input)"
          content: *problem
        "413":
          description: "`body-too-large`: more than 4 KiB"
          content: *problem
  /shared:
    servers: &network [{url: "https://device:7700", description: only on the TCP port}]
    get:
      summary: The newest report of every node with its signed message, sorted by name and key (TCP)
      responses:
        "200":
          description: the reports
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/NodeState"}
  /shared/{node}:
    servers: *network
    parameters:
      - name: node
        in: path
        required: true
        description: the node's ID; GET also accepts its name
        schema: {type: string}
    get:
      summary: The newest report of one node (TCP)
      responses:
        "200":
          description: the report
          content:
            application/json:
              schema: {$ref: "#/components/schemas/NodeState"}
        "404":
          description: "`unknown-node`: there is no report of it"
          content: *problem
    put:
      summary: Replace the report of a known node (TCP)
      description: Sending the same message twice is not an error.
      requestBody: &entry
        required: true
        description: the node's own message, at most 2 MiB of JSON
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SignedMessage"}
      responses:
        "204": {description: the report is stored and sent to the other nodes}
        "400": &unfit
          description: "`invalid-node`, `invalid-json`, `wrong-kind`, `malformed-report`"
          content: *problem
        "403": &foreign
          description: "`not-the-owner`: not signed for this site with the key in the path"
          content: *problem
        "404":
          description: "`unknown-node`: introduce it with POST first"
          content: *problem
        "409": &unchanged
          description: >-
            the message changes nothing: `superseded` (a newer report exists), `replayed` (its sequence number was used),
            `stale` (its sequence number is 1024 or more behind), `left` (the node left less than three seconds ago), `own`
            (it is a message of this node)
          content: *problem
        "413": &large
          description: "`body-too-large`"
          content: *problem
        "503": &full
          description: "`too-many-nodes`: 1000 nodes were active within the last minute"
          content: *problem
    post:
      summary: Add a device to the site (TCP)
      description: >-
        With a report, the device becomes a peer if a node of this site answers at its address. With a `transaction` of type
        `join`, it asks the chain to become a member.
      requestBody: *entry
      responses:
        "201": {description: the node was unknown}
        "204": {description: "the node was known, and its report is replaced"}
        "400": *unfit
        "403": *foreign
        "409": *unchanged
        "413": *large
        "503": *full
    delete:
      summary: Remove a node from the site at its own request (TCP)
      description: >-
        With a `transaction` of type `leave`, the chain first moves the node's apps away and then removes the member. With a message
        of kind `leave`, all nodes remove its report at once.
      requestBody: *entry
      responses:
        "204": {description: "the message is sent to the other nodes"}
        "400":
          description: "`invalid-node`, `invalid-json`, `wrong-kind`"
          content: *problem
        "403": *foreign
        "409":
          description: "the message changes nothing: `replayed`, `stale`, `own`"
          content: *problem
        "413": *large
        "503": *full
  /link:
    servers: *network
    post:
      summary: The lasting connection from another node, with its messages (TCP)
      description: >-
        The body of the request is a sequence of requests, and the body of the response has their replies in the same order. The
        response begins before the request ends, and both stay open for as long as the other node wants. After two minutes without
        a request the connection is closed.


        Integers are big-endian. A byte string begins with its length as four bytes. Each request and each reply is a byte string
        of at most 4 MiB. Its first byte is the kind:


        Request 0 delivers messages: the byte string `poise/batch/1`, the site's digest (32 bytes), the key of the sending node
        (32), the number of messages (4, at most 256), and for each message 1 if the receiver forwards it, else 0 (1 byte), and the
        encoded message as a byte string. Each message is checked, added to the local feed and forwarded. Dropped messages are
        counted by reason in `poise_gossip_dropped_total` and do not affect the others. Reply 0 confirms them.


        Request 1 asks which messages this node needs ("do you need this"): the byte string `poise/dynt/1`, the site's digest
        (32), the asking node's key (32), the number of messages (4, at most 1024), and the signature of each (64). Reply 1 is
        the number of messages (4), and for each 1 if it is needed or 0.


        Request 2 asks for the peers of this node. Reply 2 is their number (4), and for each its key (32), its address as a byte
        string, and 1 if it is connected or 0.


        Request 3 has the same content as request 0, and no reply.


        Reply 3 means that the request must not be repeated. The reason follows as a byte string.
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string}
      responses:
        "200":
          description: the replies
          content:
            application/octet-stream:
              schema: {type: string}
  /health:
    get:
      summary: The health of gossip (socket)
      description: >-
        The checks are `identity` (`fail` if another device uses the same key, `warn` while the signing ledger is lost), `names` (two
        nodes have the same name), `peers` (addresses in the settings that don't answer), `report` (whether this node sends reports),
        `monitor` (its feed) and `files` (it passes, and names the files that were damaged in the last week).
      responses: &health
        "200":
          description: "`pass` or `warn`"
          content:
            application/health+json:
              schema: {$ref: "#/components/schemas/Health"}
        "503":
          description: "`fail`"
          content:
            application/health+json:
              schema: {$ref: "#/components/schemas/Health"}
  /health/ready:
    get:
      summary: The same, as a readiness check (socket)
      responses: *health
  /metrics:
    get:
      summary: Metrics in Prometheus' text format (socket)
      description: >-
        `poise_gossip_messages_total{kind,direction}`, `poise_gossip_dropped_total{reason}`,
        `poise_gossip_need_requests_total{reply}`, `poise_gossip_signatures_total{purpose,outcome}`, `poise_gossip_vrf_proofs_total{outcome}`,
        `poise_gossip_peers_connected`, `poise_gossip_nodes_reporting`, `poise_gossip_feed_readers`, `poise_http_problems_total{problem}`,
        and those of the process.
      responses:
        "200":
          description: the metrics
          content:
            text/plain:
              schema: {type: string}
  /openapi.yaml:
    get:
      summary: This document (socket)
      responses:
        "200":
          description: the document
          content:
            application/yaml:
              schema: {type: object}
components:
  schemas:
    NodeID: {type: string, pattern: "^[0-9a-f]{64}$", description: an Ed25519 public key}
    Signature: {type: string, pattern: "^[0-9a-f]{128}$", description: an Ed25519 signature}
    VRFKey: {type: string, pattern: "^[0-9a-f]{64}$", description: the public key that verifies a node's VRF proofs}
    Kind:
      type: string
      enum: [report, leave, genesis, election, status, proposal, vote, blocks, transaction, snapshot]
    NodeInfo:
      type: object
      required: [id, vrf, name, site, gossipAddress, migratorAddress, version]
      properties:
        id: {$ref: "#/components/schemas/NodeID"}
        vrf: {$ref: "#/components/schemas/VRFKey"}
        name: {type: string}
        site: {type: string}
        gossipAddress: {type: string, description: "`host:port` for other devices; empty until it is known"}
        migratorAddress: {type: string, description: "`host:port` for other devices; empty until it is known"}
        version: {type: string}
        conflict: {$ref: "#/components/schemas/KeyConflict"}
        history:
          type: object
          description: on the socket only. By it planner notices that its own files have lost blocks or votes
          required: [height, votes, isPending]
          properties:
            chain: {type: string, description: "the hash of the chain's genesis; missing if the device has no chain yet"}
            height: {type: integer, minimum: 0, description: that chain has at least so many blocks}
            votes: {type: array, items: {type: string, contentEncoding: base64}, description: "the key's newest prevote and precommit"}
            isPending:
              type: boolean
              description: >-
                whether gossip has lost its records and still asks the other members. It then answers `POST /sign` and
                `POST /messages` with 409 `records-lost`
        stalledAt: {type: integer, description: "when its disk or Docker has last stalled, in milliseconds of its `CLOCK_BOOTTIME`"}
        use:
          type: object
          description: on TCP only. Two devices with one key compare it, to decide which of them is held
          required: [run, uptimeMilliseconds, votedHeight, hasJoined]
          properties:
            run: {type: integer, minimum: 0, description: another random number after each start}
            uptimeMilliseconds: {type: integer}
            votedHeight: {type: integer, minimum: 0, description: that of its newest precommit; 0 if it has none}
            hasJoined: {type: boolean, description: whether it has sent messages to a peer since its start}
        caller:
          type: object
          description: on TCP only. What this node knows of the key with which it is asked
          required: [votes, addresses]
          properties:
            votes: {type: array, items: {type: string, contentEncoding: base64}, description: "its newest prevote and precommit, as encoded signed votes"}
            addresses: {type: array, items: {type: string}, description: where the key was used lately}
            reportAgeMilliseconds: {type: integer}
    RunPhase:
      type: string
      enum: [running, ending, copying, moving]
      description: >-
        `ending`: gossip was told to end. `copying`: the device shuts down, takes no apps, and copies its protected ones. `moving`: its apps
        also move away.
    KeyConflict:
      type: object
      description: a device whose disk is an older copy of a member's disk
      required: [kind, name, address]
      properties:
        kind:
          type: string
          enum: [older, clone, restored]
          description: "`older`: it waits for the other device. `clone`: it has met it. `restored`: none has come, so it is the member now"
        name: {type: string, description: the member whose key it has}
        address: {type: string, description: "`host:port` of its gossip"}
    Peer:
      type: object
      required: [id, name, address, connected]
      properties:
        id: {$ref: "#/components/schemas/NodeID"}
        name: {type: string}
        address: {type: string, description: "`host:port`"}
        connected: {type: boolean}
        latencyMicroseconds: {type: integer, description: moving average of the round trips}
        reportAgeMilliseconds: {type: integer, description: age of its newest report}
    Score:
      type: object
      description: parts per million of the device's total; unknown values are missing
      properties:
        cpu: {type: integer, minimum: 0}
        ram: {type: integer, minimum: 0}
        disk: {type: integer, minimum: 0}
        network: {type: integer, minimum: 0}
    AppScore:
      type: object
      required: [app, incarnation, score]
      properties:
        app: {type: string}
        incarnation: {type: integer, minimum: 0, description: 0 for containers that Poise did not place}
        score: {$ref: "#/components/schemas/Score"}
    Report:
      type: object
      required: [name, gossipAddress, migratorAddress, vrf, migratorKey, load]
      properties:
        name: {type: string}
        gossipAddress: {type: string}
        migratorAddress: {type: string}
        migratorKey: {type: string, description: the key of its migrator in TLS connections; zeros until it is known}
        vrf: {$ref: "#/components/schemas/VRFKey"}
        run:
          type: object
          description: since format 3
          required: [id, phase, conflicts]
          properties:
            id: {type: integer, minimum: 0, description: another random number after each start of gossip}
            phase: {$ref: "#/components/schemas/RunPhase"}
            conflicts: {type: array, maxItems: 8, items: {$ref: "#/components/schemas/KeyConflict"}}
        load:
          type: object
          description: the mean of monitor's samples since the previous report
          required: [timestamp, device, apps, services, capacity, facts]
          properties:
            timestamp: {type: integer, description: "milliseconds since 1970-01-01 UTC by the device's own clock"}
            device: {$ref: "#/components/schemas/Score"}
            apps:
              type: array
              maxItems: 1000
              items: {$ref: "#/components/schemas/AppScore"}
            services:
              type: array
              maxItems: 16
              items: {$ref: "#/components/schemas/AppScore"}
            capacity:
              type: object
              required: [cpuMillicores, ramBytes, diskBytesPerSecond, networkBytesPerSecond]
              properties:
                cpuMillicores: {type: integer, minimum: 1}
                ramBytes: {type: integer, minimum: 1}
                diskBytesPerSecond: {type: integer, minimum: 1}
                networkBytesPerSecond: {type: integer, minimum: 1}
            facts:
              type: object
              required: [architecture, kernel, engineVersion, storageDriver, checkpoints, pageSize, labels, paths, hostNetwork, features]
              properties:
                architecture: {type: string}
                kernel: {type: string}
                engineVersion: {type: string}
                storageDriver: {type: string}
                checkpoints: {type: boolean}
                pageSize: {type: integer}
                labels: {type: object, maxProperties: 64, additionalProperties: {type: string}}
                devices: {type: array, maxItems: 64, items: {type: string}}
                hostNetwork: {type: boolean}
                features: {type: array, maxItems: 128, items: {type: string}}
    Scores:
      type: object
      required: [id, sequence, ageMilliseconds, report]
      properties:
        id: {$ref: "#/components/schemas/NodeID"}
        sequence: {type: integer, minimum: 0}
        ageMilliseconds: {type: integer, minimum: 0}
        report: {$ref: "#/components/schemas/Report"}
    NodeState:
      type: object
      required: [id, ageMilliseconds, report, message]
      properties:
        id: {$ref: "#/components/schemas/NodeID"}
        ageMilliseconds: {type: integer, minimum: 0}
        report: {$ref: "#/components/schemas/Report"}
        message: {$ref: "#/components/schemas/SignedMessage"}
    SignedMessage:
      type: object
      description: >-
        The signature covers a tag, the site, kind, sequence and payload. A node's own vote is different. Its sequence is 0, its
        payload is the vote, and the signature is the vote's own, so that a certificate can contain it. The encoding is the kind
        (1 byte, its position in the list of kinds from 1), the sender (32), the sequence (8), the payload as a byte string and the
        signature (64).
      required: [kind, sender, sequence, payload, signature]
      properties:
        kind: {$ref: "#/components/schemas/Kind"}
        sender: {$ref: "#/components/schemas/NodeID"}
        sequence: {type: integer, minimum: 0, description: grows for each sender and kind and is never used twice; 0 for a node's own vote}
        payload: {type: string, contentEncoding: base64}
        signature: {$ref: "#/components/schemas/Signature"}
    FeedMessage:
      type: object
      required: [cursor, message]
      properties:
        cursor: {type: string, description: resumes the feed after this line}
        message: {$ref: "#/components/schemas/SignedMessage"}
    PublishRequest:
      type: object
      required: [kind, payload]
      properties:
        kind: {$ref: "#/components/schemas/Kind"}
        payload: {type: string, contentEncoding: base64, description: at most 1 MiB}
        to: {$ref: "#/components/schemas/NodeID", description: the receiver; without it all nodes}
        isLocal: {type: [boolean, "null"], description: "in a quiet site only the connected nodes get it, and don't forward it"}
    SigningRequest:
      type: object
      required: [purpose, bytes]
      properties:
        purpose: {type: string, enum: [vote, proposal, header, genesis, recovery]}
        bytes: {type: string, contentEncoding: base64, description: the exact bytes to sign}
    Health:
      type: object
      required: [status, version, serviceId, checks]
      properties:
        status: {type: string, enum: [pass, warn, fail]}
        version: {type: string}
        serviceId: {type: string, const: gossip}
        checks:
          type: object
          additionalProperties:
            type: object
            required: [status]
            properties:
              status: {type: string, enum: [pass, warn, fail]}
              output: {type: string}
    Problem:
      type: object
      required: [type, title, status, detail]
      properties:
        type: {type: string, pattern: "^urn:poise:problem:"}
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
