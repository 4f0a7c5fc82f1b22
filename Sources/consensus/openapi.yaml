openapi: 3.1.0
info:
  title: consensus
  version: 0.5.0
  summary: The site's leader and its term.
  description: |
    HTTP/1.1 on the Unix socket `$POISE_RUN/consensus/consensus.sock` (mode 0660).

    planner sends the site's members (`PUT /head`) and failed leaders (`POST /leader-failures`), and reads
    `GET /leadership`. Nodes exchange election messages through gossip. A wrong election can only delay blocks.

    Errors are problem details (RFC 9457) with the `type` `urn:poise:problem:<code>`. Each response lists its codes.
servers:
  - url: http://localhost
    description: The Unix socket; the host's name is ignored.
paths:
  /head:
    put:
      summary: Set the newest block and the members.
      description: |
        Send it after each committed block, and again when the feed of `GET /leadership` was interrupted. The election
        starts with the first head. Sending the same head again has no effect. A new genesis ends the current leadership.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/SiteHead" }
      responses:
        "204": { description: Accepted. }
        "400":
          description: |
            `invalid-json`: not the JSON of a head. `invalid-head`: members missing, more than 1000, not ascending
            or named twice, or a height above 2^62.
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "413":
          description: "`body-too-large`: more than 256 KiB."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /leader-failures:
    post:
      summary: Report that a leader's block was not decided in round 0.
      description: |
        Repeated reports for one height have no effect. After failures at two heights this node no longer accepts the leader
        in this term. An election starts when enough nodes have done the same. With the engine `poet` one failure is enough. With
        `rotation` it has no effect, because planner chooses the next proposer itself. Reports for another term or leader are
        ignored.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/LeaderFailure" }
      responses:
        "204": { description: Accepted. }
        "400":
          description: "`invalid-json`: not the JSON of a leader's failure."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "413":
          description: "`body-too-large`: more than 4 KiB."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /leadership:
    get:
      summary: Read the leadership as a feed.
      description: |
        One line of JSON for each change, beginning with the current leadership. Each line replaces the previous one, so there is
        no cursor. An empty line every 5 s is a heartbeat. The first line is sent when gossip has answered. A reader that is
        16 changes behind is disconnected and can connect again.
      responses:
        "200":
          description: One leadership in each line.
          content:
            application/x-ndjson:
              schema: { $ref: "#/components/schemas/Leadership" }
  /leadership/latest:
    get:
      summary: The current leadership.
      responses:
        "200":
          description: The leadership that this node accepts.
          content: { application/json: { schema: { $ref: "#/components/schemas/Leadership" } } }
        "503":
          description: "`waiting-for-gossip`: gossip has not answered yet."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /health:
    get:
      summary: The health of the service.
      description: |
        The checks are `gossip` (its feed is connected and it accepts messages), `planner` (the members are known), `engine` (all
        members use the same engine) and `leader` (`warn` after 5 s without a leader). The engine `etcd` adds `etcd` (the result of
        the last call). `files` passes, and names the files that were damaged in the last week.
      responses:
        "200":
          description: It works, perhaps with warnings.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
        "503":
          description: It does not work.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
  /health/ready:
    get:
      summary: Readiness. The same as `/health`.
      responses:
        "200":
          description: It is ready.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
        "503":
          description: It is not ready.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
  /metrics:
    get:
      summary: Metrics in Prometheus' text format.
      description: |
        `poise_consensus_term`, `poise_consensus_is_leader`, `poise_consensus_has_leader`,
        `poise_consensus_elections_total`, `poise_consensus_rejected_leaders_total`,
        `poise_consensus_messages_total{direction,type}`, `poise_consensus_refused_total{reason}`,
        `poise_consensus_publish_failures_total{reason}`, `poise_http_problems_total{problem}`,
        with the engine `etcd` `poise_consensus_store_calls_total{call,outcome}`, and those of the process.
      responses:
        "200":
          description: Text format 0.0.4.
          content: { text/plain: { schema: { type: string } } }
  /openapi.yaml:
    get:
      summary: This document.
      responses:
        "200":
          description: YAML.
          content: { application/yaml: { schema: { type: object } } }
components:
  schemas:
    NodeID:
      description: A node's Ed25519 public key.
      type: string
      pattern: "^[0-9a-f]{64}$"
    Digest:
      description: A BLAKE2b-256 hash.
      type: string
      pattern: "^[0-9a-f]{64}$"
    SiteHead:
      type: object
      required: [genesis, site, height, membersSince, seed, epochSeed, members]
      properties:
        genesis:
          description: The hash of the genesis, which identifies the chain.
          $ref: "#/components/schemas/Digest"
        site:
          description: The hash of the site's name.
          $ref: "#/components/schemas/Digest"
        height:
          description: The last committed height.
          type: integer
          minimum: 0
        membersSince:
          description: The height of the last block that changed the members; 0 if none did.
          type: integer
          minimum: 0
          maximum: 2147483647
        seed:
          description: The chain's random seed after this block.
          $ref: "#/components/schemas/Digest"
        epochSeed:
          description: The seed at the start of the current epoch.
          $ref: "#/components/schemas/Digest"
        members:
          description: The members, sorted by `id`.
          type: array
          minItems: 1
          maxItems: 1000
          items: { $ref: "#/components/schemas/Voter" }
    Voter:
      type: object
      required: [id, vrf, since]
      properties:
        id: { $ref: "#/components/schemas/NodeID" }
        vrf:
          description: The key that verifies its VRF proofs (RFC 9381).
          type: string
          pattern: "^[0-9a-f]{64}$"
        since:
          description: The height of the block that made it a member; 0 for the founders.
          type: integer
          minimum: 0
    LeaderFailure:
      type: object
      required: [leader, term, height]
      properties:
        leader: { $ref: "#/components/schemas/NodeID" }
        term: { type: integer, minimum: 0 }
        height:
          description: The height whose round 0 failed.
          type: integer
          minimum: 0
    Leadership:
      type: object
      required: [engine, term]
      properties:
        engine:
          description: The election engine.
          type: string
          enum: [raft, paxos, poet, rotation, etcd]
        term: { type: integer, minimum: 0 }
        leader:
          description: Missing while there is no leader.
          $ref: "#/components/schemas/NodeID"
        certificate:
          description: |
            Proves the leadership, in base 64. Missing with engines whose leader can be computed or looked up.
          type: string
          contentEncoding: base64
          maxLength: 87384
    Health:
      type: object
      required: [status, version, serviceId, checks]
      properties:
        status: { type: string, enum: [pass, warn, fail] }
        version: { type: string }
        serviceId: { type: string }
        checks:
          type: object
          additionalProperties:
            type: object
            required: [status]
            properties:
              status: { type: string, enum: [pass, warn, fail] }
              output: { type: string }
    Problem:
      type: object
      required: [type, title, status, detail]
      properties:
        type: { type: string }
        title: { type: string }
        status: { type: integer }
        detail: { type: string }
