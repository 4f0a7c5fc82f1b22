openapi: 3.1.0
info:
  title: Poise planner
  version: 0.5.0
  description: >-
    The planner of one node. The planners of a site agree on a chain of blocks, which decides where each app runs.
    HTTP/1.1 over the Unix socket `$POISE_RUN/planner/planner.sock`, for the other services and the commands on this node. Planner
    needs gossip (`gossip.sock`: messages and signatures) and consensus (`consensus.sock`: the elected leader). Errors are
    problem details (RFC 9457). The last part of `type` is the code that is listed below.
servers:
  - url: http://planner
    description: the Unix socket; the host name is ignored
paths:
  /placement:
    get:
      summary: Where every app should run (feed)
      description: >-
        Sends the newest placement, if there is one, then a line after each change. Each line describes the whole site
        and replaces the one before. An empty line every five seconds keeps the connection alive. A reader that is too slow is
        disconnected and has to connect again.
      responses:
        "200":
          description: one placement a line
          content:
            application/x-ndjson:
              schema: {$ref: "#/components/schemas/Placement"}
  /commits:
    get:
      summary: Committed blocks and this node's lease (feed)
      description: >-
        Sends the newest block, then a line for each block that is committed on this node. `leaseUntil` is the end of the node's
        lease by its own monotonic clock: until then no block can treat the node as absent. A committed block with a report of
        the node extends the lease to four fifths of the absence timeout after the report was made. Blocks that the node gets
        later from others hold old reports and don't extend it. `placement` is the height of the newest `/placement` line that was
        sent before: a reader that has not received that line must not rely on `leaseUntil`. An empty line every five seconds keeps the
        connection alive. A reader that is too slow is disconnected and has to connect again.
      responses:
        "200":
          description: one block a line
          content:
            application/x-ndjson:
              schema: {$ref: "#/components/schemas/Commit"}
  /placement/latest:
    get:
      summary: The newest placement
      responses:
        "200":
          description: the placement after the last block that changed it
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Placement"}
        "503": {$ref: "#/components/responses/NotReady"}
  /apps:
    get:
      summary: All apps, by name
      responses:
        "200":
          description: the apps; an empty list until the site is founded
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/App"}
        "503": {$ref: "#/components/responses/NotReady"}
  /data:
    get:
      summary: Each piece of data, with the node that has its newest state
      responses:
        "200":
          description: by name; an empty list until the site is founded and has format 3
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/Data"}
        "503": {$ref: "#/components/responses/NotReady"}
  /care:
    get:
      summary: The settings and the state of backups, updates and restarts
      responses:
        "200":
          description: all times are milliseconds since 1970 by the clocks of most devices
          content:
            application/json:
              schema:
                type: object
                required: [settings, time, chores, previous]
                properties:
                  settings: {type: object, description: "the targets of backups, the time zone, the window, the age of images, and the encrypted logins of registries"}
                  time: {type: integer}
                  chores:
                    type: array
                    items:
                      type: object
                      required: [kind, subject, since, triedAt, doneAt, note]
                      properties:
                        kind: {$ref: "#/components/schemas/ChoreKind"}
                        subject: {type: string, description: "an app, a node or `(site)`"}
                        since: {type: integer}
                        number: {type: integer, description: missing unless it is due}
                        triedAt: {type: integer}
                        doneAt: {type: integer, description: 0 for never}
                        place: {type: integer, description: 1 for the second target of backups}
                        failure: {type: string, description: of the last attempt}
                        note: {type: string}
                  previous: {type: array, items: {type: object}, description: "the versions to which apps can be rolled back, the oldest first: each with specification, orderedAt, replacedAt, number and the kept states"}
                  rollout: {type: object, description: "the restart or update of nodes that runs, or has failed"}
                  exchanges:
                    type: array
                    description: the newest exchanges of data, such as restores
                    items:
                      type: object
                      required: [order]
                      properties:
                        order: {type: object, required: [id, node, data, homes]}
                        number: {type: integer, description: missing when it has ended}
                        failure: {type: string}
                        group: {type: integer, description: the ID of the first exchange of its order}
                        apps: {type: array, items: {type: string}, description: those that its order keeps stopped}
                        hasEffect: {type: boolean, description: whether it has changed data or a version}
                  transfers:
                    type: array
                    description: the newest moves of data without a running app
                    items: {$ref: "#/components/schemas/Transfer"}
        "503": {$ref: "#/components/responses/NotReady"}
  /care/site:
    get:
      summary: What is needed to found the site anew, apart from the operator's key
      responses:
        "200":
          description: passwords are encrypted
          content:
            application/json:
              schema: {type: object, required: [site, genesis, time, network, settings, alerts, dataFolders, apps]}
        "503": {$ref: "#/components/responses/NotReady"}
  /care/results:
    post:
      summary: migrator has ended a chore of its placement
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [kind, subject, number, note, companions, needsRestart]
              properties:
                kind: {$ref: "#/components/schemas/ChoreKind"}
                subject: {type: string}
                number: {type: integer, minimum: 0}
                failure: {type: [string, "null"]}
                note: {type: string}
                companions: {type: array, items: {type: string}, description: the other apps that a backup has saved}
                image: {type: [object, "null"], description: the digests of a newer image}
                needsRestart: {type: boolean}
                cause: {type: string, description: "of a transfer's failure, as in a receipt"}
      responses:
        "204": {description: "a block has it, or the chore is not due"}
        default:
          description: it is malformed, or the site can't take it now
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
  /orders/next:
    get:
      summary: An unused number for the operator's next order
      responses:
        "200":
          description: the number
          content:
            application/json:
              schema:
                type: object
                required: [series, sequence]
                properties:
                  series: {type: integer, enum: [0, 255], description: "255 is the operator's own; 0, that of all keys, in a site whose format is below 3"}
                  sequence: {type: integer, minimum: 0, description: 64 bits without a sign}
        "409":
          description: "`bad-order-number`: no number is left"
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
        "503": {$ref: "#/components/responses/NotReady"}
  /orders:
    post:
      summary: Add an order of the operator to the chain
      description: >-
        Responds when a block holds the order. An order submits, updates, moves or removes apps, drains or dismisses a node, or
        changes the site's parameters. It is signed with the operator's key, which no service has. docs/internals/encodings.md describes its encoding. Sending
        the same order again changes nothing.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [order]
              properties:
                order: {type: string, format: byte, description: "an encoded order and its signature"}
      responses:
        "204": {description: the chain holds it}
        "400":
          description: "`invalid-json`, `bad-order` (it can't be decoded), `submission-too-large`"
          content: &problem
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
        "403":
          description: "`bad-order-signature`: the operator did not sign it"
          content: *problem
        "404":
          description: "`unknown-node`, `unknown-app`"
          content: *problem
        "409":
          description: >-
            `another-genesis` (it is for another chain), `app-moving` (an app that moves can't be updated, nor removed if it moves with others), `too-many-apps`, `empty-submission`, `node-unfit` (the chosen
            node may not run the app), `not-movable` (the app doesn't run, may not be moved, or no other node can take it),
            `port-taken` (Poise or another app publishes it), `last-member`, `bad-parameters`, `not-a-member` (this node is not a member of the site),
            `bad-order-number` (later orders have passed it, or a browser's is more than ten minutes ahead of block time), `order-without-effect`
          content: *problem
        "413":
          description: "`body-too-large`: more than 1 MiB"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
        "504":
          description: "`no-answer`: there was no result within 20 s"
          content: *problem
  /problems:
    get:
      summary: What is wrong in the site
      responses:
        "200":
          description: the worst first; empty if all is well
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/SiteProblem"}}
        "503": {$ref: "#/components/responses/NotReady"}
  /events:
    get:
      summary: What has happened to apps and devices
      parameters:
        - {name: after, in: query, description: "Milliseconds since 1970.", schema: {type: integer, minimum: 0, maximum: 9007199254740992, default: 0}}
      responses:
        "200":
          description: of the last 500 events, the oldest first
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [time, subject, text]
                  properties:
                    time: {type: integer}
                    subject: {type: string, description: The app or device.}
                    text: {type: string}
        "400":
          description: "`invalid-query`"
          content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
  /alerts:
    get:
      summary: Where alerts go
      responses:
        "200":
          description: the addresses, encrypted as in the chain
          content:
            application/json:
              schema: {type: array, maxItems: 8, items: {type: string}}
        "503": {$ref: "#/components/responses/NotReady"}
  /alerts/test:
    post:
      summary: Send a test from this node to all addresses
      responses:
        "200":
          description: what each address has answered
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [address]
                  properties:
                    address: {type: string, description: without its secrets}
                    problem: {type: string, description: why it did not take the message}
        "409": {description: "`no-address`: alerts go nowhere yet", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /viewers:
    get:
      summary: The browsers and programs that may see the site, and this node's links that nobody has opened yet
      responses:
        "200":
          description: by name
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [id, name, expires]
                  properties:
                    id: {$ref: "#/components/schemas/Digest"}
                    name: {type: string}
                    expires: {$ref: "#/components/schemas/BlockTime"}
    post:
      summary: Let a browser or program see the site
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name, minutes]
              properties:
                name: {type: string, minLength: 1, maxLength: 63}
                minutes: {type: integer, minimum: 1, maximum: 527040}
                isProgram: {type: [boolean, "null"], description: "the secret is a token for a program, and not a link's for one browser"}
      responses:
        "200":
          description: the secret, and where the page is
          content:
            application/json:
              schema:
                type: object
                required: [secret, page]
                properties:
                  secret: {type: string}
                  page:
                    type: object
                    required: [port, fingerprint]
                    properties:
                      port: {type: integer}
                      fingerprint: {type: string, description: of the page's certificate}
        "400": {description: "`invalid-json`, `bad-name`, `bad-time`", content: *problem}
        "409": {description: "`no-page`: this node serves no page", content: *problem}
        "413": {description: "`body-too-large`", content: *problem}
        "429": {description: "`too-many-links`: open one of them first", content: *problem}
  /viewers/{name}:
    delete:
      summary: Let nothing with this name see the site any more
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
      responses:
        "204": {description: no node lets it in any more}
        "400": {description: "`invalid-path`", content: *problem}
        "404": {description: "`unknown-viewer`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /delegations:
    get:
      summary: Keys of browsers and programs that may act for the operator
      responses:
        "200":
          description: in the order of the keys
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [key, name, actions]
                  properties:
                    key: {$ref: "#/components/schemas/NodeID"}
                    name: {type: string}
                    actions: {type: array, items: {type: string, enum: [move, drain, restart, update]}}
        "503": {$ref: "#/components/responses/NotReady"}
  /viewers/{name}/key:
    get:
      summary: The key that a browser wants to sign orders with
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          description: no key until the browser has opened its link
          content:
            application/json:
              schema: {type: object, properties: {key: {$ref: "#/components/schemas/NodeID"}}}
        "400": {description: "`invalid-path`", content: *problem}
        "404": {description: "`link-over`: no link of this name waits", content: *problem}
        "409": {description: "`no-key`: the browser can't make one", content: *problem}
  /certificate.crt:
    servers: [{url: "https://device:7703", description: "The page's port"}]
    get:
      summary: The authority that signs this device's certificate for browsers, limited to the names that the site has now
      responses: &authority
        "200": {description: in the format PEM, content: {application/x-x509-ca-cert: {}}}
  /later-names.crt:
    servers: [{url: "https://device:7703", description: "The page's port"}]
    get:
      summary: The same authority, for all names with a private ending
      responses: *authority
  /site:
    servers: &page [{url: "https://device:7703", description: "The page's port. Requests need a viewer's secret: `Authorization: Bearer …`"}]
    get:
      summary: Devices, apps and problems, as the page shows them
      responses: &shown
        "200": &value {description: as the page needs it. It may change with each version, content: {application/json: {}}}
        "401": {description: "`not-let-in`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /transfers:
    servers: *page
    get:
      summary: How far the moves, standbys, backups and restores are that are copying files now
      responses: *shown
  /history:
    servers: *page
    get:
      summary: The load of devices and apps, and what has happened
      parameters:
        - {name: span, in: query, schema: {type: string, enum: [hour, day, month, year], default: hour}}
        - {name: app, in: query, description: "Of all apps only this one; none if it is empty", schema: {type: string}}
      responses:
        "200": *value
        "400": {description: "`invalid-query`", content: *problem}
        "401": {description: "`not-let-in`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /orders/draft:
    servers: *page
    post:
      summary: The bytes that a browser signs to give an order, with the next free number
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [kind]
              properties:
                kind: {type: string, enum: [restart, stop, start, move, update, drain, undrain]}
                app: {type: string}
                node: {$ref: "#/components/schemas/NodeID"}
                restarts: {type: boolean}
                image: {type: object}
      responses:
        "200": *value
        "400": {description: "`bad-order`, `invalid-json`", content: *problem}
        "401": {description: "`not-let-in`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /targets:
    servers: *page
    get:
      summary: The pages of all devices, for Prometheus' `http_sd_configs`
      responses: *shown
  /apps/{name}/newest-image:
    servers: *page
    get:
      summary: What the registry of the app's image has under the same name now
      description: This may take minutes, as the device gets the image. On the page's port, an order to update may name only the image that was found last (409 `other-image`).
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - name: Poise-Signature
          in: header
          required: true
          description: of the text `poise/newest-image/1 NAME Bearer SECRET`, by a key that may update apps, as hexadecimal digits
          schema: {type: string}
      responses:
        "200": *value
        "403": {description: "`not-allowed`", content: *problem}
        "502": {description: "`registry-failed`", content: *problem}
        "401": {description: "`not-let-in`", content: *problem}
        "404": {description: "`unknown-app`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /apps/{name}/logs:
    servers: *page
    get:
      summary: The last lines that an app has written
      parameters: [{name: name, in: path, required: true, schema: {type: string}}]
      responses:
        "200": {description: 50 lines at most, content: {text/plain: {}}}
        "401": {description: "`not-let-in`", content: *problem}
        "404": {description: "`unknown-app`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /things:
    servers: *page
    get:
      summary: W3C Thing Descriptions of all devices and apps. `/.well-known/wot` describes this list
      responses:
        "200": {description: all descriptions, content: {application/ld+json: {}}}
        "401": {description: "`not-let-in`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /.well-known/wot:
    servers: *page
    get:
      summary: The Thing Description of the list of things
      responses: &thing
        "200": {description: a Thing Description, content: {application/td+json: {}}}
        "401": {description: "`not-let-in`", content: *problem}
        "404": {description: "`unknown-thing`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /things/{id}:
    servers: *page
    get:
      summary: The Thing Description of a device or app
      parameters: [{name: id, in: path, required: true, schema: {type: string}}]
      responses: *thing
  /things/{id}/properties/{name}:
    servers: *page
    get:
      summary: The value of a property
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: name, in: path, required: true, schema: {type: string}}
      responses:
        "200": *value
        "401": {description: "`not-let-in`", content: *problem}
        "404": {description: "`unknown-property`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /things/{id}/actions/{name}:
    servers: *page
    post:
      summary: "Restart an app, or drain a device: the Thing Description says what is possible"
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: name, in: path, required: true, schema: {type: string, enum: [restart, stop, start, drain, undrain]}}
      responses:
        "200": {description: the chain has the order, content: {application/json: {schema: {type: object}}}}
        "401": {description: "`not-let-in`", content: *problem}
        "403": {description: "`not-allowed`: see `poise programs`", content: *problem}
        "404": {description: "`unknown-action`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /things/{id}/events/happened:
    servers: *page
    get:
      summary: What happens to a device or app from now on
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
        - {name: ticket, in: query, description: "From the Thing Description, instead of the token. The events then have no name", schema: {type: string}}
      responses:
        "200": {description: "server-sent events, until the token is revoked or expires", content: {text/event-stream: {}}}
        "401": {description: "`not-let-in`", content: *problem}
        "404": {description: "`unknown-thing`", content: *problem}
        "503": {$ref: "#/components/responses/NotReady"}
  /session:
    servers: *page
    post:
      summary: Open a link of `poise web`
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [link]
              properties:
                link: {type: string}
                key: {$ref: "#/components/schemas/NodeID"}
      responses:
        "200":
          description: the secret that the browser shows from now on
          content: {application/json: {schema: {type: object, required: [secret], properties: {secret: {type: string}}}}}
        "400": {description: "`invalid-json`", content: *problem}
        "403": {description: "`link-over`: it was opened before, or an hour ago", content: *problem}
        "413": {description: "`body-too-large`", content: *problem}
  /recoveries:
    post:
      summary: Continue the chain without lost nodes
      description: >-
        Takes the genesis of `/chain/recovery`, signed with the operator's key. It applies to this node at once, and to the other
        remaining members when they receive it. Sending it again changes nothing.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [recovery]
              properties:
                recovery: {type: string, format: byte, description: "an encoded genesis and the operator's signature"}
                force: {type: boolean, description: "as in `/chain/recovery`; its conditions are checked again"}
      responses:
        "204": {description: this node has recovered}
        "400":
          description: "`invalid-json`, `bad-recovery` (it can't be decoded)"
          content: *problem
        "403":
          description: "`bad-order-signature`: the operator did not sign it"
          content: *problem
        "409":
          description: >-
            `recovery-of-another-block` (the last block here is another one), `bad-recovery` (another site or operator, a node
            that is not a member, or an older chain); `quorum-there`, `not-lost`, `survivor-silent`,
            `survivor-elsewhere` and `behind` as in `/chain/recovery`
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
        "504":
          description: "`no-answer`: there was no result within 20 s"
          content: *problem
  /leave:
    post:
      summary: Drain this node and remove it from the site
      description: >-
        Responds when a block holds the request. Then the node gets no new apps and its apps move away. It stays a member for at most
        ten minutes, and since format 5 also while it has data. Sending the request again changes nothing.
      responses:
        "204": {description: the chain holds it}
        "409":
          description: "`last-member`, `not-a-member`"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
        "504":
          description: "`no-answer`"
          content: *problem
  /rotate:
    post:
      summary: Give this node another key
      description: >-
        Responds when a block holds the new key. Then gossip, consensus and planner start again with it. Apps go on running.
      responses:
        "204": {description: the node has the new key}
        "409":
          description: "`app-moving`, `already-leaving`, `not-a-member`"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
        "504":
          description: "`no-answer`"
          content: *problem
  /apps/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      summary: One app
      responses:
        "200":
          description: the app
          content:
            application/json:
              schema: {$ref: "#/components/schemas/App"}
        "404":
          description: "`unknown-app`"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
  /apps/checks:
    post:
      summary: Whether an order for these apps would be refused
      description: It changes nothing. `poise up` asks this before its first order, and in a dry run.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [submissions, removed]
              properties:
                submissions:
                  type: array
                  items:
                    type: object
                    required: [specification]
                    properties:
                      specification: {$ref: "#/components/schemas/Specification"}
                      "on": {type: string, description: the name of the node on which a new app should start}
                removed: {type: array, items: {type: string}, description: the apps that would be removed first}
      responses:
        "204": {description: "it would be accepted, at the latest after a move that is under way"}
        "400":
          description: "`invalid-json`, `bad-submission`, `bad-app`"
          content: *problem
        "404":
          description: "`unknown-node`"
          content: *problem
        "409":
          description: as for `POST /orders`
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
  /nodes/fitting:
    post:
      summary: The nodes that may run an app, by their labels and paths
      description: It changes nothing. `poise up` asks this for a global service.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Specification"}
      responses:
        "200":
          description: their names, in ascending order
          content:
            application/json:
              schema: {type: array, items: {type: string}}
        "400":
          description: "`invalid-json`"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
  /images:
    get:
      summary: The images of all apps, also of those that wait or have ended
      responses:
        "200":
          description: what migrator keeps on a second device
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [name, nodes]
                  properties:
                    name: {type: string}
                    digests: {type: object, description: as `imageDigests` of a specification}
                    nodes: {type: array, items: {$ref: "#/components/schemas/NodeID"}, description: those that have such an app}
        "503": {$ref: "#/components/responses/NotReady"}
  /apps/{name}/specification:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      summary: What an app runs
      responses:
        "200":
          description: the specification that the operator has submitted
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Specification"}
        "404":
          description: "`unknown-app`"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
  /apps/{name}/explanation:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      summary: Why an app runs on its node, and why not on another
      responses:
        "200":
          description: what the planner looks at, and the reason against each node
          content:
            application/json:
              schema:
                type: object
                required: [app, height, phase, incarnation, since, reason, strategy, demandMillicores, demandBytes, isMeasured, rule, longPause, candidates]
                properties:
                  app: {type: string}
                  height: {type: integer, description: the last block that is taken into account}
                  phase: {type: string}
                  state: {type: string, description: as in an app}
                  node: {type: string}
                  incarnation: {type: integer}
                  since: {type: integer, description: "the time of day, in milliseconds since 1970"}
                  reason: {type: string, description: why it is in this phase}
                  strategy: {type: string}
                  demandMillicores: {type: integer}
                  demandBytes: {type: integer}
                  isMeasured: {type: boolean}
                  longPause: {type: string, description: "Why a move would stop the app until all of its memory is sent; empty if that is copied before."}
                  liveMoveRefusal: {type: string, description: as in an app}
                  memoryLoss: {$ref: "#/components/schemas/MemoryLoss"}
                  lateCopies: {type: string, description: as in an app}
                  rule: {type: string, description: "what the next block does with the app, or why it does nothing"}
                  candidates:
                    type: array
                    items:
                      type: object
                      required: [node, holds, refusal]
                      properties:
                        node: {type: string}
                        holds: {type: boolean}
                        loadMillicores: {type: integer}
                        capacityMillicores: {type: integer}
                        memory: {$ref: "#/components/schemas/MemoryStatus"}
                        refusal: {type: string, description: "why the app can't run or move there; empty if it could, or if it is there"}
        "404":
          description: "`unknown-app`"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
  /receipts:
    post:
      summary: Report the result of a placement or move (migrator)
      description: >-
        Responds when gossip has sent the receipt to the site. Sending it again changes nothing. During an upgrade, the fields and
        outcomes that the cluster's format lacks are dropped.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Receipt"}
      responses:
        "204": {description: the receipt was sent}
        "400":
          description: "`invalid-json`, `bad-receipt`"
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
        "504":
          description: "`no-answer`"
          content: *problem
  /nodes:
    get:
      summary: All members of the site, by key
      responses:
        "200":
          description: the members
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/Node"}
        "503": {$ref: "#/components/responses/NotReady"}
  /nodes/forecasts:
    get:
      summary: What would happen if one device were lost now
      description: The chain's rules and the strategy run on a copy of the state, for each device that is not silent.
      responses:
        "200":
          description: the forecasts, sorted by device
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [device, keepsQuorum, apps]
                  properties:
                    device: {type: string}
                    keepsQuorum: {type: boolean, description: false if the others would be too few to decide anything}
                    apps:
                      type: array
                      description: those that are affected, without scheduled jobs and global services
                      items:
                        type: object
                        required: [name, outcome, text]
                        properties:
                          name: {type: string}
                          outcome: {type: string, enum: [fails-over, finds-no-room, waits, moves-aside, is-preempted]}
                          node: {type: string, description: where it would run}
                          text: {type: string, description: a sentence that follows the name}
        "503": {$ref: "#/components/responses/NotReady"}
  /nodes/facts:
    get:
      summary: What each member has reported of its hardware and settings, by name
      description: Commands use it to find a device on which an app may run.
      responses:
        "200":
          description: the facts; none of a member that has not reported yet
          content:
            application/json:
              schema:
                type: object
                additionalProperties:
                  type: object
                  required: [architecture, labels, paths, hostNetwork]
                  properties:
                    architecture: {type: string}
                    labels: {type: object, additionalProperties: {type: string}}
                    paths: {type: array, items: {type: string}}
                    hostNetwork: {type: boolean}
                    dataFolders: {type: array, items: {type: string}}
                    networkFolders: {type: object, additionalProperties: {type: string}}
                    attachments: {type: object, description: "its hardware and local networks, as in monitor's `GET /load`"}
        "503": {$ref: "#/components/responses/NotReady"}
  /chain/head:
    get:
      summary: The last block
      responses:
        "200":
          description: the last committed block, and the site after it
          content:
            application/json:
              schema:
                type: object
                required: [site, genesis, height, id, time, term, stateRoot, operatorKey, network, parameters, members]
                properties:
                  site: {type: string}
                  genesis: {$ref: "#/components/schemas/Digest"}
                  height: {type: integer, minimum: 0}
                  id: {$ref: "#/components/schemas/Digest", description: zeros before the first block}
                  time: {$ref: "#/components/schemas/BlockTime"}
                  now: {$ref: "#/components/schemas/BlockTime", description: in a quiet site the time that a block would have now; else that of the last one}
                  term: {type: integer, minimum: 0}
                  stateRoot: {$ref: "#/components/schemas/Digest"}
                  operatorKey: {type: string, description: the public half of the operator's key in the genesis}
                  operators: {type: object, required: [generation, valid], description: "if set, the keys that take its place"}
                  revokedKeys: {type: array, items: {type: string}}
                  unencrypted: {type: array, items: {type: string}, description: the devices without WireGuard in a site that encrypts}
                  format: {type: integer, description: the format that all devices can read}
                  network: {$ref: "#/components/schemas/Network"}
                  parameters: {type: object, description: for the plan of the next block}
                  address: {type: string, description: "the site's own address in the local network, if it has one"}
                  addressHolder: {type: string, description: the name of the device that has it}
                  architectures: {type: array, items: {type: string}, description: of the devices that run apps}
                  isUpToDate: {type: boolean, description: "false while this node doubts that it has all blocks, as after its start"}
                  scheduled:
                    type: object
                    description: a change that the operator has ordered and that takes effect later
                    required: [height, parameters]
                    properties:
                      height: {type: integer, description: the first block with the change}
                      parameters: {type: object}
                  members:
                    type: array
                    items: {$ref: "#/components/schemas/Member"}
        "503": {$ref: "#/components/responses/NotReady"}
  /chain/genesis:
    get:
      summary: The site's founding document
      responses:
        "200":
          description: the genesis, and its signed encoding
          content:
            application/json:
              schema:
                type: object
                required: [hash, genesis, recoveries, signed]
                properties:
                  hash: {$ref: "#/components/schemas/Digest"}
                  recoveries:
                    type: array
                    description: recoveries by the operator, oldest first
                    items:
                      type: object
                      required: [height, head, predecessor, genesis, members]
                      properties:
                        height: {type: integer, description: of the last block before}
                        head: {$ref: "#/components/schemas/Digest"}
                        predecessor: {$ref: "#/components/schemas/Digest"}
                        genesis: {$ref: "#/components/schemas/Digest"}
                        members: {type: array, items: {type: object}}
                  genesis:
                    type: object
                    required: [site, network, parameters, members]
                    properties:
                      site: {type: string}
                      format: {type: integer, description: the format in which the cluster began. It is missing if version 0.4 or older has founded it}
                      network: {$ref: "#/components/schemas/Network"}
                      parameters:
                        type: object
                        required: [strategy, blockInterval, absentAfter, moveDeadline, declaredDemand, margin, coolDown]
                        properties:
                          strategy: {type: string, enum: [headroom, balance, paper]}
                          blockInterval: {type: integer, description: milliseconds}
                          absentAfter: {type: integer, description: milliseconds}
                          moveDeadline: {type: integer, description: milliseconds}
                          declaredDemand: {type: integer, description: thousandths of a core}
                          margin: {type: integer, description: "how much a move must improve the balance, ppm of a node"}
                          coolDown: {type: integer, description: milliseconds}
                          isolation: {type: boolean, description: true if apps reach each other only in their networks}
                          encryption: {type: boolean, description: true if the traffic of apps goes through WireGuard}
                          moveBudget: {type: integer, description: "megabytes that the balancer may write to a node in a day; missing for 2000"}
                          quietInterval: {type: integer, description: milliseconds; missing unless the site is quiet}
                          voters: {type: integer, description: how many members vote at most; missing if all do}
                      members:
                        type: array
                        items: {$ref: "#/components/schemas/Member"}
                  signed: {type: string, contentEncoding: base64}
        "503": {$ref: "#/components/responses/NotReady"}
  /chain/recovery:
    get:
      summary: The genesis that the operator signs to continue without lost nodes
      parameters:
        - {name: without, in: query, schema: {type: string}, description: "names of the lost nodes, separated by commas"}
        - {name: quorum, in: query, schema: {type: string, enum: [crash, byzantine]}, description: "by default byzantine for four remaining members and more"}
        - {name: force, in: query, schema: {type: boolean}, description: "also if a lost node answers, or if there is a quorum that has not made a block for half a minute"}
      responses:
        "200":
          description: a genesis that names the last block
          content:
            application/json:
              schema:
                type: object
                required: [hash, genesis, encoded]
                properties:
                  hash: {$ref: "#/components/schemas/Digest"}
                  genesis: {type: object, description: "as in `/chain/genesis`, with `predecessor`"}
                  encoded: {type: string, format: byte, description: "the encoded genesis, which the operator signs"}
        "400":
          description: "`invalid-query`"
          content: *problem
        "404":
          description: "`unknown-node`"
          content: *problem
        "409":
          description: >-
            `quorum-there` (enough members answer for a quorum), `not-lost` (a lost node answers), `survivor-silent` (a
            remaining member doesn't answer), `survivor-elsewhere` (it has another last block), `behind` (others have blocks that
            this node doesn't have), `not-among-them` (this node is named as lost)
          content: *problem
        "503": {$ref: "#/components/responses/NotReady"}
  /chain/blocks:
    get:
      summary: Committed blocks in ascending order of height
      description: >-
        A response holds at most 4 MiB of blocks: request the rest from the next height on. It begins with the first block that
        this node still has. Older ones are deleted to save space (`POISE_CHAIN_BYTES`).
      parameters:
        - name: from
          in: query
          description: the first height; by default the newest blocks are sent
          schema: {type: integer, minimum: 1}
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 100, default: 10}
        - name: raw
          in: query
          description: whether to send encoded blocks
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: the blocks
          content:
            application/json:
              schema:
                type: array
                items:
                  oneOf:
                    - {$ref: "#/components/schemas/Block"}
                    - {$ref: "#/components/schemas/RawBlock"}
        "400":
          description: "`invalid-query`"
          content: *problem
        "500":
          description: "`internal-error`: a stored block is damaged; the detail says what to do"
          content: *problem
  /health:
    get:
      summary: Health checks
      description: >-
        Checks: `gossip` and `consensus` (their feeds), `storage`, `genesis` (which nodes are missing to found the site),
        `quorum` (whether blocks are committed, and which nodes don't answer), `membership`, `recovery`, `start` (what planner
        waits for), `chain` (`fail` if planner has stopped for good, `warn` while it fetches lost blocks), and `files` (it passes, and
        names the files that were damaged in the last week).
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
      summary: The same, for readiness probes
      responses: *health
  /metrics:
    get:
      summary: Metrics in the text format of Prometheus
      description: >-
        `poise_planner_height`, `poise_planner_round`, `poise_planner_commits_total`,
        `poise_planner_commit_latency_seconds`, `poise_planner_pool_transactions`, `poise_planner_apps{phase}`,
        `poise_planner_moves_in_flight`, `poise_planner_store_bytes`, `poise_planner_refused_total{reason}`,
        `poise_planner_dropped_total{kind}`, `poise_http_problems_total{problem}`, and those of the process.
      responses:
        "200":
          description: the metrics
          content:
            text/plain:
              schema: {type: string}
  /openapi.yaml:
    get:
      summary: This document
      responses:
        "200":
          description: the document
          content:
            application/yaml:
              schema: {type: object}
components:
  responses:
    NotReady:
      description: >-
        `starting` (gossip has not answered yet), `not-founded`, `no-placement`, `too-many-requests`,
        `not-published` (gossip has not sent it within 10 s), `not-committed` (no block holds it after 10 s; a later one
        still may), `stopped` (this planner has stopped for good)
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
  schemas:
    MemoryStatus:
      type: object
      description: A present node's memory as plans count it, in bytes.
      required: [total, used, needed, room]
      properties:
        total: {type: integer}
        used: {type: integer, description: "by the system and by apps, with those that are about to arrive"}
        needed: {type: integer, description: the same with the peaks and reservations of apps}
        room: {type: integer, description: what a further app can get}
    ChoreKind: {type: string, enum: [backup, trial, check, image, system, restart, upgrade, exchange, transfer]}
    Transfer:
      type: object
      required: [order, isOrdered, incarnation, unconfirmed, staying, step, number, since, failures]
      properties:
        order: {type: object, required: [id, data, source, target], description: "with `newName`, one volume gets another name"}
        isOrdered: {type: boolean, description: false if the cluster has begun it by itself}
        incarnation: {type: integer, description: later than each that has used the data}
        unconfirmed: {type: array, items: {type: object}, description: the data that the source may lack}
        staying: {type: array, items: {type: object}, description: folders within the data whose newest state is on the target}
        step: {type: string, enum: [copying, placing, clearing, ended]}
        number: {type: integer, description: of the step's chore}
        since: {type: integer, description: block time in milliseconds}
        failure: {type: string}
        failures: {type: integer, description: "in a row, for this data and target"}
        standby: {type: string, description: "set if the source is away: the app from whose standby the target takes the files"}
    NodeID: {type: string, pattern: "^[0-9a-f]{64}$", description: an Ed25519 public key}
    Digest: {type: string, pattern: "^[0-9a-f]{64}$", description: a BLAKE2b-256 hash}
    BlockTime: {type: integer, description: "milliseconds since 1970-01-01 UTC, from the block; 0 before the first block"}
    Network: {type: string, examples: [10.99.0.0/16], description: the range of the apps' IPv4 addresses}
    Address: {type: string, examples: [10.99.0.5], description: "the app's own IPv4 address, the same on every node until the app is removed"}
    AppName: {type: string, pattern: "^[a-z0-9][a-z0-9_.-]{0,62}$"}
    Member:
      type: object
      required: [id, name, vrf]
      properties:
        id: {$ref: "#/components/schemas/NodeID"}
        name: {type: string}
        vrf: {type: string, pattern: "^[0-9a-f]{64}$", description: the public key that verifies its draws}
    SiteProblem:
      type: object
      required: [id, text, remedy]
      properties:
        id: {type: string, examples: [silent/attic], description: "what is wrong, and where"}
        since: {$ref: "#/components/schemas/BlockTime"}
        text: {type: string}
        remedy: {type: string}
        lostWrites:
          type: array
          description: "with `lost-writes/APP`: what a failover has gone on without"
          items:
            type: object
            required: [app, device, until, place]
            properties:
              app: {type: string}
              device: {type: string, description: the device whose disk has the writes}
              from: {type: integer, description: "milliseconds since 1970; missing if the app began with empty data"}
              until: {type: integer, description: milliseconds since 1970}
              place:
                enum: [data, container, former-device, undone-move]
                description: "they are in volumes and folders, in a successor's container, on a device that has left, or were on the target of a failed move from `device`"
    Condition:
      type: object
      description: how an app is on its device; missing if it simply runs
      required: [kind, count]
      properties:
        kind: {type: string, enum: [starting, restarting, out-of-memory, unhealthy, stopped, removed, replaced], description: the last three tell what somebody else has done to its container within ten minutes}
        count: {type: integer, minimum: 0, description: "crashes in a row, or how often somebody else has interfered; it grows in steps"}
        exitCode: {type: [integer, "null"], description: of the last crash}
    Specification:
      type: object
      description: what the app runs, as in a service of a Compose file
      required: [name, image, environment, labels, volumes, ports, publishing, network, restart, move, isolated, recovery, constraints, devices, aliases, files, dependencies, options]
      properties:
        name: {$ref: "#/components/schemas/AppName", description: "SERVICE.PROJECT for an app of a Compose project"}
        image: {type: string, maxLength: 512}
        entrypoint: {type: array, items: {type: string}, maxItems: 256}
        command: {type: array, items: {type: string}, maxItems: 256}
        environment: {type: object, additionalProperties: {type: string}}
        labels: {type: object, additionalProperties: {type: string}}
        volumes:
          type: array
          maxItems: 256
          items:
            type: object
            required: [kind, source, target, readOnly]
            properties:
              kind: {type: string, enum: [volume, bind, tmpfs, remote]}
              source: {type: string, description: the volume's name or the path on the node; empty for tmpfs}
              target: {type: string}
              readOnly: {type: boolean}
              options: {type: string, description: "of a tmpfs, as for `mount`; of a folder of another computer, a line `NAME=VALUE` for each of Docker's options"}
        ports:
          type: array
          maxItems: 256
          items:
            type: object
            required: [published, target, transport]
            properties:
              published: {type: integer, minimum: 1, maximum: 65535}
              target: {type: integer, minimum: 1, maximum: 65535}
              transport: {type: string, enum: [tcp, udp]}
              address: {type: string, description: the only IPv4 address at which the port answers}
        publishing: {type: string, enum: [site, host], description: "where ports are published: on every node, or only on the one that runs the app"}
        network: {type: string, enum: [site, host], description: "host: the node's own network; then move is never and there are no ports"}
        restart: {type: string, enum: ["no", on-failure, always, unless-stopped]}
        cpuMillicores: {type: integer, minimum: 1}
        memoryBytes: {type: integer, minimum: 1}
        hostname: {type: string}
        user: {type: string}
        workingDirectory: {type: string}
        move: {type: string, enum: [live, cold, never]}
        isolated: {type: string, enum: [run, freeze], description: what happens while its node has no lease}
        recovery:
          type: string
          enum: [wait, fresh]
          description: >-
            whether an app with data waits for its absent node, or starts on another node with empty volumes
        protection:
          type: object
          description: how the app is copied to another node
          required: [content, interval]
          properties:
            content: {type: string, enum: [app, volumes]}
            interval: {type: integer, minimum: 10, maximum: 86400, description: seconds}
            isSynchronous: {type: boolean, enum: [true], description: "for `poise.protect: always`, which has the content `volumes` and the interval 10"}
        aliases: {type: array, items: {type: string}, description: more names by which the apps of its project reach it}
        files:
          type: array
          maxItems: 256
          description: files that come with the specification
          items:
            type: object
            required: [path, content, isFolder, mode, owner, group, isChangeable]
            properties:
              path: {type: string, description: the path in the container}
              content: {type: string, contentEncoding: base64}
              isFolder: {type: boolean}
              mode: {type: integer, minimum: 0, maximum: 4095}
              owner: {type: integer}
              group: {type: integer}
              isChangeable: {type: boolean, description: "whether the app's own changes stay until the specification has a new content"}
              isPacked: {type: boolean, description: "since format 6: whether `content` is a pack of a file or a folder. The container mounts it, unless it is changeable"}
        sealed:
          type: array
          description: >-
            Since format 6: settings that only the cluster's secret opens. `name` is the property that they belong to, which is
            empty meanwhile, or has only what the planner needs.
          items:
            type: object
            required: [name, content]
            properties:
              name: {type: string}
              content: {type: string, contentEncoding: base64}
        source:
          type: object
          description: >-
            Since format 6: the Compose file and the files that it names, as a compressed tar archive that is encrypted with the
            cluster's secret. Among the apps of a project, the highest number is the newest.
          required: [number, archive]
          properties:
            number: {type: integer, minimum: 0}
            archive: {type: string, contentEncoding: base64}
        healthCheck:
          type: object
          description: "as `healthcheck` in Compose, with times in milliseconds; missing for that of the image"
          required: [test]
          properties:
            test: {type: array, items: {type: string}, description: empty for that of the image}
            interval: {type: integer}
            timeout: {type: integer}
            startPeriod: {type: integer}
            startInterval: {type: integer}
            retries: {type: integer}
        dependencies:
          type: array
          description: apps that it waits for before a start that the operator has caused
          items:
            type: object
            required: [app, condition]
            properties:
              app: {$ref: "#/components/schemas/AppName"}
              condition: {type: string, enum: [service_started, service_healthy, service_completed_successfully, same_node]}
              isOptional: {type: boolean, description: "`required: false`"}
              restarts: {type: boolean, description: "`restart: true`"}
        options: {type: object, description: "settings that Docker gets as they are; see ContainerOptions.swift"}
        constraints:
          type: array
          maxItems: 32
          description: placement constraints, as in Docker Swarm
          items:
            type: string
            pattern: "^(node\\.hostname|node\\.platform\\.arch|node\\.labels\\.[a-z0-9][a-z0-9_.-]{0,62})(==|!=)"
            examples: ["node.hostname==attic", "node.platform.arch==aarch64", "node.labels.floor!=2"]
        devices:
          type: array
          maxItems: 32
          description: devices of the node that the container can use; POISE_PATHS of the node must allow each source
          items:
            type: object
            required: [source, target, permissions]
            properties:
              source: {type: string, pattern: "^/dev/.", maxLength: 255}
              target: {type: string, pattern: "^/.", maxLength: 255, description: the path in the container}
              permissions: {type: string, pattern: "^[rwm]{1,3}$", description: "read, write and mknod, each once"}
    App:
      type: object
      required: [name, image, phase, incarnation, ports, publishing, isolated, copies, reason]
      properties:
        name: {$ref: "#/components/schemas/AppName"}
        project: {type: string, description: the Compose project that it belongs to}
        fullName: {type: string, description: "`SERVICE.PROJECT`, if that was too long for its name"}
        link: {type: string, description: "where browsers find it, by its label poise.web"}
        backup:
          type: object
          description: milliseconds since its newest backup, and since a trial has worked; missing if it gets no backups
          properties: {saved: {type: integer}, tried: {type: integer}}
        localAddress: {type: string, description: its own address in the local network}
        image: {type: string}
        phase: {type: string, enum: [pending, placed, running, moving, completed, failed]}
        node: {type: string, description: "the name of its node: the source while it moves, or the absent node that it waits for"}
        target: {type: string, description: the name of the node to which it moves}
        state: {type: string, enum: [pending, placed, starting, running, missing, unhealthy, restarting, out of memory, moving, stopping, stopped, scheduled, completed, failed], description: the word that `poise ps` shows}
        condition: {$ref: "#/components/schemas/Condition"}
        isStopped: {type: boolean, description: "whether the operator has stopped it; its phase is then `pending`"}
        isStopping: {type: boolean, description: whether its container may still run}
        memoryBytes: {type: integer, description: by its newest score}
        isBlocked: {type: boolean, description: whether it waits for an app that has failed}
        incarnation: {type: integer, minimum: 0}
        networkOwner: {type: string, description: "the app whose network it uses, and which it follows"}
        address:
          type: string
          description: "its own IPv4 address; missing if it uses its node's network"
          examples: [10.99.0.5]
        ports: {type: array, items: {type: object}, description: "published ports, as in the specification"}
        publishing: {type: string, enum: [site, host]}
        isolated: {type: string, enum: [run, freeze]}
        cpuMillicores: {type: integer, description: its measured load in thousandths of a core}
        copies:
          type: array
          description: the copies of a protected app on other nodes, the newest first
          items:
            type: object
            required: [node, age]
            properties:
              node: {type: string}
              age: {type: integer, minimum: 0, description: milliseconds since the node had it}
              isCurrent: {type: boolean, description: whether it has every write that the app has confirmed}
              unheldSocket: {type: string, description: a Unix socket of the host through which the app can confirm writes that it lacks}
              isOfRest: {type: boolean, description: true if it was taken after the app had stopped or ended}
        reason: {type: string, description: "why it is in this phase; for a pending app also why each present node can't run it"}
        liveMoveRefusal: {type: string, description: "why this version can't move with its memory, and what helps; missing unless an attempt has shown that"}
        memoryLoss: {$ref: "#/components/schemas/MemoryLoss"}
        lateCopies: {type: string, description: "that the interval of `poise.protect` is not kept, and why: a sentence that follows the app's name"}
        copiesHaveMemory: {type: boolean, description: whether a protected app would go on from a copy with its memory}
        ties: {type: array, items: {type: string}, description: "folders of its node that it writes to and that can't move, so that it stays there"}
        group: {type: array, items: {$ref: "#/components/schemas/AppName"}, description: the other apps that move with it}
        isUpdateWaiting: {type: boolean, description: whether a new version waits until the app has moved with its data}
        isRetrying: {type: boolean, description: "whether every node that may run it has failed to start it; the site tries again from time to time"}
    Data:
      type: object
      required: [name, node, nodeID, generation, apps, formerApps, isLost, isTied, copies]
      properties:
        name:
          type: object
          required: [kind, name]
          properties:
            kind: {type: string, enum: [volume, folder, image], description: "`image` stands for all volumes without a name of one app"}
            name: {type: string, description: "the volume's name, the folder's path, or the app's name"}
        node: {type: string, description: the name of the node with its newest state}
        nodeID: {$ref: "#/components/schemas/NodeID"}
        generation: {type: integer, minimum: 0, description: "grows when an app starts on it, and when it moves; 0 until the first start is confirmed"}
        apps: {type: array, items: {$ref: "#/components/schemas/AppName"}}
        formerApps: {type: array, items: {$ref: "#/components/schemas/AppName"}, description: "those that used it last, and no longer do"}
        isLost: {type: boolean, description: whether its node is no member any more}
        isTied: {type: boolean, description: "whether it is a folder that can't move"}
        networkSource: {type: string, description: "what it is on another computer, if it lies on a network file system"}
        copies: {$ref: "#/components/schemas/App/properties/copies"}
        project: {type: string, description: the Compose project of the app that used it last}
        image: {type: string, description: "that app's image, without its tag"}
        savedAt: {type: integer, description: "when an app that uses it was last saved, in milliseconds since 1970"}
        anchors: {type: object, additionalProperties: {type: string}, description: "by project that has used it: the place of the project's folder in the tree of such folders"}
        wantedOn: {type: string, description: "the node on which an app waits for it, if no running app can take it there"}
    MemoryLoss:
      type: object
      description: the last time that this version of an app has lost its memory
      required: [time, incarnation, reason, isPlanned]
      properties:
        time: {type: integer, description: "the time of day, in milliseconds since 1970"}
        incarnation: {type: integer, description: the placement that began without the memory}
        reason: {type: string}
        isPlanned: {type: boolean, description: whether it was a move that is meant to be a restart}
    Node:
      type: object
      required: [id, name, present, absent, leaving, drained, stuck, reachable, apps]
      properties:
        id: {$ref: "#/components/schemas/NodeID"}
        name: {type: string}
        present: {type: boolean, description: "whether its reports arrive, so that it can run apps"}
        absent: {type: boolean, description: whether its apps were placed elsewhere because its reports were missing}
        leaving: {type: boolean, description: whether it leaves the site as soon as its apps have moved away}
        drained: {type: boolean, description: "whether the operator drains it, so that its apps move away and it gets no others"}
        witness: {type: boolean, description: true if it votes and runs no apps}
        voter: {type: boolean, description: false if the site has a committee without it; missing otherwise}
        shuttingDown: {type: boolean, description: true if it has announced that it shuts down; missing otherwise}
        slow:
          type: array
          description: why it is slow; missing if it isn't, or is absent
          items: {type: string, enum: [failed-disk, disk, memory, docker, network]}
        stuck:
          type: object
          description: apps that stay there though it is drained or leaves, with the reason
          additionalProperties: {type: string}
        remainingData:
          type: array
          description: the data that is still there; missing unless it is drained or leaves
          items:
            type: object
            required: [data, apps, state, reason, holdsDevice]
            properties:
              data: {type: array, items: {type: object, required: [kind, name]}}
              apps: {type: array, items: {$ref: "#/components/schemas/AppName"}}
              state: {type: string, enum: [moving, in-use, staying, failed]}
              reason: {type: string}
              holdsDevice: {type: boolean, description: whether the node can't leave because of it}
        restartable:
          type: array
          description: those of them that a drain with restarts would move; missing if there are none
          items: {$ref: "#/components/schemas/AppName"}
        reachable: {type: boolean, description: "whether it answers, as far as this node knows"}
        loadMillicores: {type: integer}
        capacityMillicores: {type: integer}
        memory: {$ref: "#/components/schemas/MemoryStatus"}
        score: {type: integer, description: the load in parts per million of the capacity}
        bandwidth: {type: integer, description: bytes per second of moves to this node}
        movesRunningApps: {type: boolean, description: "whether running apps can move from and to this node"}
        format: {type: integer, minimum: 1, description: the newest format of messages and apps that this node reads}
        siteFormat: {type: integer, minimum: 1, description: the format that the site has}
        apps:
          type: array
          items: {$ref: "#/components/schemas/AppName"}
    Receipt:
      type: object
      required: [app, incarnation, outcome, reason]
      properties:
        app: {$ref: "#/components/schemas/AppName"}
        incarnation: {type: integer, minimum: 0}
        outcome: {type: string, enum: [running, refused, copying, failed, completed, kept, released, copied, copy-delayed, condition, copy-lost, synchronizing, synchronized, unsynchronized, unheld-socket, move-undone, listening, layer-database]}
        condition: {oneOf: [{$ref: "#/components/schemas/Condition"}, {type: "null"}]}
        reason: {type: string, maxLength: 1024}
        isLasting: {type: [boolean, "null"], description: "with `refused`: the app is the cause, so each live move of this version would fail. With `failed`: waiting can't help. With `copy-delayed`: the snapshots for a synchronous standby fail"}
        hasImageVolumes: {type: [boolean, "null"], description: "with `running`, and since format 5 with `completed`, `failed` and `condition`: the app has volumes without a name"}
        session: {type: [integer, "null"], minimum: 0, description: "with `synchronized` and `unsynchronized`: that of the placement's `synchronousStandby`; with `copied`: that of its `rest`"}
        cause: {enum: [full-disk, outdated-standby, stopped-from-outside, null], description: "what the rules must know of `reason`"}
        takenAt: {type: [integer, "null"], format: int64, description: "with `copied`: the time of the snapshot, in milliseconds since 1970"}
        hasRun: {type: [boolean, "null"], description: "with `failed`: its program was started, so it may have written to its data"}
        memoryLoss: {type: [string, "null"], description: "with `running` or `refused`: why the app was started anew. The first 1024 bytes are kept"}
        transfer:
          type: [object, "null"]
          description: sent by the target after a move
          required: [bytes, milliseconds]
          properties:
            bytes: {type: integer, minimum: 1}
            milliseconds: {type: integer, minimum: 1, maximum: 3600000}
    Placement:
      type: object
      required: [height, here, network, nodes, apps]
      properties:
        height: {type: integer, minimum: 0}
        here: {$ref: "#/components/schemas/NodeID"}
        isShuttingDown: {type: boolean, description: "true while this device shuts down, so that its apps are copied as often as possible"}
        network: {$ref: "#/components/schemas/Network"}
        nodes:
          type: array
          items:
            type: object
            required: [id, name]
            properties:
              id: {$ref: "#/components/schemas/NodeID"}
              name: {type: string}
              migratorAddress: {type: string}
              migratorKey: {type: string, description: the key of its migrator in TLS connections; zeros until it is known}
              tunnelKey: {type: string, description: "its public key for WireGuard in base 64, if it has WireGuard"}
        apps:
          type: array
          items:
            type: object
            required: [specification, address, node, incarnation, running]
            properties:
              specification: {$ref: "#/components/schemas/Specification"}
              address: {$ref: "#/components/schemas/Address"}
              node: {$ref: "#/components/schemas/NodeID"}
              incarnation: {type: integer, minimum: 0}
              running: {type: boolean}
              move:
                type: object
                required: [to, cause, incarnation, height, deadline]
                properties:
                  to: {$ref: "#/components/schemas/NodeID"}
                  cause: {type: string, enum: [balance, by-hand, drain, leaving, returning, data, memory]}
                  incarnation: {type: integer, minimum: 0}
                  height: {type: integer, minimum: 1}
                  deadline: {type: integer, description: "milliseconds, by each node's own clock"}
                  restarts: {type: boolean, description: "true if the app is started anew at the target, with its files, though its label is not `cold`"}
                  group: {type: array, items: {$ref: "#/components/schemas/AppName"}, description: "all apps that move together, this one too; all arrive, or none"}
              former:
                type: object
                description: an older copy on a node that was silent; if it still has its memory, the app goes on there
                required: [node, incarnation]
                properties:
                  node: {$ref: "#/components/schemas/NodeID"}
                  incarnation: {type: integer, minimum: 0}
              replaces: {type: integer, description: "after an update, the incarnation of the earlier version, which runs until the new one works"}
              earlierPorts: {type: array, items: {type: object}, description: "the earlier version's ports, which are published until the new one runs"}
              expectedData: {type: array, items: {$ref: "#/components/schemas/Data/properties/name"}, description: "what its node has of its data; it must not start without"}
              hasImageVolumes: {type: boolean, description: whether the chain knows that it has volumes without a name}
              condition: {$ref: "#/components/schemas/Condition"}
              sharedPorts: {type: array, items: {type: object}, description: "of a second or later replica: the ports that the first one publishes"}
              dataForUpdate: {type: object, description: "until a new version runs: whether its data must be kept before (needsWayBack), the incarnation whose data it gets (restores), the apps whose data is kept with it (dependencies), and the numbers of the states that stay (reachable)"}
              synchronousStandby: {type: object, description: "the node whose answers the app's packets wait for, the session, and whether it has all confirmed writes (isCurrent)"}
              unheldSocket: {type: string, description: "the reason of the receipt `unheld-socket`, once the chain has it"}
              defaultProtection: {type: object, description: "what the cluster has chosen for an app without the label, in the form of a specification's protection"}
              isHeldOnArrival: {type: boolean, description: "true if it moves to this device, and its packets must wait until the chain has confirmed that"}
              isFenced: {type: boolean, description: "true if its packets may leave its device only with a lease"}
              staysDown: {type: boolean, description: "true if a boot of its device doesn't start it again"}
              awaitedFindings: {type: array, items: {enum: [listening, layer-database]}, description: the receipts that would change what the chain does with it}
              takeover: {type: object, description: "of its last failover to such a standby: the node that it has left, and the last incarnation there"}
              sourcePorts: {type: object, description: "the first of the 512 TCP ports at the site's address from which the app connects to other hosts"}
              wasHarmed: {type: boolean, description: "true if a live move has harmed this version; a failover then starts it with its files"}
              memoryLoss: {$ref: "#/components/schemas/MemoryLoss", description: "only of the apps on this device"}
              startOrder: {type: integer, description: "the height of the block that has ordered its container to be started, and stopped first if it runs"}
              awaitsDependencies: {type: boolean, description: whether that or a new version must wait for other apps}
        unconfirmedMoves:
          type: array
          description: "the incarnations of the moves from this device for which the chain takes a receipt `move-undone`"
          items: {type: integer}
        resting:
          type: array
          description: "apps that run nowhere and whose data has standbys, in the form of `apps`. With `rest` (node, session, since, omitted), that node sends snapshots"
          items: {type: object}
        kept:
          type: array
          description: containers of apps that have ended or were stopped, which stay on their nodes
          items:
            type: object
            required: [app, incarnation, node, isStopping]
            properties:
              app: {$ref: "#/components/schemas/AppName"}
              incarnation: {type: integer, minimum: 0}
              node: {$ref: "#/components/schemas/NodeID"}
              isStopping: {type: boolean, description: whether the chain waits for the receipt `completed`}
              startsAtBoot: {type: boolean, description: "whether the chain waits for the receipt `kept` after a boot, to start it again"}
        address: {type: string, description: "the site's own address in the local network"}
        isDrained: {type: boolean, description: whether this device is drained or leaves}
        isolation: {type: boolean, description: true if apps reach each other only in their networks}
        encryption: {type: boolean, description: true if the traffic of apps goes through WireGuard}
        fenceSession: {type: integer, description: "set while this device must fence apps; its migrator confirms the number to gossip"}
        showsClients: {type: boolean, description: true if apps see the addresses of the clients of a device's port}
        formerTargets: {type: array, items: {type: object}, description: repositories of backups that are only read}
        operators: {type: object, description: "the operator's keys, as in the chain's head"}
        chores: {type: object, required: [imageAge, due], description: "the targets of backups, and the chores of this device: each with kind, subject and number. `place` is 1 for the second target. `transfers` has each open Transfer from or to this device"}
        stopTimeouts:
          type: object
          description: by app, the seconds that an order to stop or restart gives it, instead of those of its specification
          additionalProperties: {type: integer, minimum: 0, maximum: 3600}
        deletions:
          type: array
          description: data that the operator has deleted, the oldest first. A device deletes its states of each once
          items:
            type: object
            required: [name, number, time, apps, sparesSingleFiles]
            properties:
              name: {$ref: "#/components/schemas/Data/properties/name"}
              number: {type: integer, description: what apps from this incarnation on have used is new data of the name}
              time: {type: integer, description: milliseconds since 1970}
              node: {$ref: "#/components/schemas/NodeID"}
              apps: {type: array, items: {$ref: "#/components/schemas/AppName"}, description: those that used it last}
              sparesSingleFiles: {type: boolean, description: whether the single mounted files among anonymous volumes stay}
        discardedVolumes:
          type: array
          description: apps that were removed together with their volumes
          items:
            type: object
            required: [app, incarnation]
            properties:
              app: {$ref: "#/components/schemas/AppName"}
              incarnation: {type: integer, description: volumes from this one on belong to a new app of the name}
              data: {type: array, items: {$ref: "#/components/schemas/Data/properties/name"}, description: "those of its volumes that no other app uses; missing before format 3"}
    Commit:
      type: object
      required: [height]
      properties:
        height: {type: integer, minimum: 0}
        placement: {type: integer, minimum: 0, description: the height of the newest placement that was sent before; missing if there was none since the start}
        leaseUntil: {type: integer, description: "the end of the lease, milliseconds of CLOCK_BOOTTIME; missing if there is no lease"}
        isQuiet: {type: boolean, description: "true if the site is quiet and has this node as present: it then renews the lease only while an app needs that"}
    Block:
      type: object
      required: [height, id, parent, builder, engine, term, time, draw, stateRoot, bytes, round, signers, assignments, moves, transactions, reports]
      properties:
        height: {type: integer, minimum: 1}
        id: {$ref: "#/components/schemas/Digest"}
        parent: {$ref: "#/components/schemas/Digest"}
        builder: {$ref: "#/components/schemas/NodeID"}
        engine: {type: string}
        term: {type: integer}
        time: {$ref: "#/components/schemas/BlockTime"}
        draw:
          type: string
          pattern: "^[0-9a-f]{160}$"
          description: "the proof of the builder's draw, `pi_string` of RFC 9381"
        stateRoot: {$ref: "#/components/schemas/Digest"}
        bytes: {type: integer}
        round: {type: integer, description: the round in which it was committed}
        signers:
          type: array
          items: {$ref: "#/components/schemas/NodeID"}
        assignments:
          type: object
          description: the node of each app that was placed
          additionalProperties: {$ref: "#/components/schemas/NodeID"}
        moves:
          type: array
          items:
            type: object
            required: [app, from, to]
            properties:
              app: {$ref: "#/components/schemas/AppName"}
              from: {$ref: "#/components/schemas/NodeID"}
              to: {$ref: "#/components/schemas/NodeID"}
        transactions:
          type: array
          items: {type: string}
        reports:
          type: array
          items: {$ref: "#/components/schemas/NodeID"}
    RawBlock:
      type: object
      required: [height, id, block, certificate]
      properties:
        height: {type: integer, minimum: 1}
        id: {$ref: "#/components/schemas/Digest"}
        block: {type: string, contentEncoding: base64}
        certificate: {type: string, contentEncoding: base64}
    Health:
      type: object
      required: [status, version, serviceId, checks]
      properties:
        status: {type: string, enum: [pass, warn, fail]}
        version: {type: string}
        serviceId: {type: string, const: planner}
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
