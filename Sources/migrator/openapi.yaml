openapi: 3.1.0
info:
  title: migrator
  version: 0.5.0
  summary: Starts, stops and moves a device's apps as the site has decided.
  description: |
    There are two listeners. `moves`, `network`, `preflight` and the routes of every service are served on the Unix socket
    `$POISE_RUN/migrator/migrator.sock` (mode 0660). `handoffs`, `copies` and `images` are served over TCP (POISE_MIGRATOR_PORT, 7701) to the
    migrators of other devices.

    The TCP port needs TLS 1.3 with a client certificate. It answers only migrators of the site's members, whose keys are in the reports
    of their devices. The connections of everybody else are closed after the handshake. Files of an app are accepted only from the device that a committed block
    moves it from.

    The steps of a handoff, as its source requests them: `POST /handoffs`; `PUT …/image` if the target lacks layers;
    `POST …/container`; then the source checkpoints the app; `PUT …/parts` for `checkpoint`, `layer` and each volume;
    `POST …/restore`. Every step can be repeated. Only the chain decides which device has the app in the end: the target
    sends a receipt to its planner, and the source removes its container, or resumes the app, when a block shows the
    result.

    Every error is a problem (RFC 9457) whose `type` is `urn:poise:problem:<code>`. After `refused` and `disk-full` the
    source gives up. After `unknown-handoff` and `digest-mismatch` it sends something again. After any other code it
    repeats the request.
servers:
  - url: http://localhost
    description: The Unix socket; the host's name is ignored.
  - url: https://device:7701
    description: The TCP port for other devices.
paths:
  /moves:
    get:
      summary: The moves from and to this device.
      description: First the moves in progress, then up to 200 ended ones, the newest first.
      responses:
        "200":
          description: The moves.
          content:
            application/json:
              schema: { type: array, items: { $ref: "#/components/schemas/Move" } }
  /secret:
    put:
      summary: Give this device the key to the environment and files of apps.
      description: Only on the Unix socket. `poise up` does it.
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: "#/components/schemas/Secret" } } }
      responses:
        "204": { description: The key is on the disk. }
        "400":
          description: "`bad-request`: it is no key."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    get:
      servers: [{ url: "https://device:7701", description: Only on the TCP port. }]
      summary: The key to the environment and files of apps.
      responses:
        "200":
          description: The key.
          content: { application/json: { schema: { $ref: "#/components/schemas/Secret" } } }
        "404":
          description: "`no-secret`: this device doesn't have it yet."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /secret/open:
    post:
      summary: Decrypt an address for alerts.
      description: Only on the Unix socket. planner does it before it sends an alert.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [text, context]
              properties:
                text: { type: string }
                context: { type: string, description: "What the text was encrypted for." }
      responses:
        "200":
          description: The text.
          content: { application/json: { schema: { type: object, required: [text], properties: { text: { type: string } } } } }
        "400":
          description: "`invalid-json`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "413":
          description: "`body-too-large`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`no-secret`: no device that answers has the key."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /secret/programs:
    post:
      summary: The key that signs what programs order.
      description: Only on the Unix socket. planner needs it for orders that come through MQTT.
      requestBody:
        required: true
        content:
          application/json: { schema: { type: object, required: [key], properties: { key: { type: string, description: Its public half. } } } }
      responses:
        "200":
          description: The seed of the key, in base 64.
          content: { application/json: { schema: { type: object, required: [key, seed], properties: { key: { type: string }, seed: { type: string } } } } }
        "400":
          description: "`invalid-json`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "413":
          description: "`body-too-large`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`no-secret`: no device that answers has the key."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /mounts/trials:
    post:
      summary: Try folders of other computers.
      description: Only on the Unix socket. A small container mounts them, as the app would. `poise up` asks for it.
      requestBody:
        required: true
        content:
          application/json:
            schema: { type: array, items: { $ref: "#/components/schemas/VolumeMount" } }
      responses:
        "204": { description: This device can mount them all. }
        "400": { $ref: "#/components/responses/Invalid" }
        "500":
          description: "`engine-refused`: the first folder that can't be mounted, and why."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`unreachable`: Docker doesn't answer."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /files/archives:
    post:
      summary: Get the files of an app that are too large for the chain.
      description: Only on the Unix socket. `poise checkout` does it. This device gets them from another one if need be.
      requestBody:
        required: true
        description: The app's specification.
        content: { application/json: { schema: { type: object } } }
      responses:
        "200":
          description: A tar archive of archives, each with its digest as its name.
          content: { application/x-tar: { schema: { type: string, format: binary } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404":
          description: "`no-image`: no device has sent the files."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "409": { $ref: "#/components/responses/Refused" }
  /files/{image}:
    put:
      summary: Give this device files of apps that are too large for the chain.
      description: Only on the Unix socket. `poise up` does it. Other devices get the files as they get images.
      parameters:
        - { name: image, in: path, required: true, schema: { type: string, pattern: "^[0-9a-f]{32}$" } }
      requestBody:
        required: true
        description: A tar archive of archives, each with its digest as its name.
        content: { application/octet-stream: { schema: { type: string, format: binary } } }
      responses:
        "204": { description: "Docker has the files, and an archive of them is on the disk." }
        "409":
          description: "`image-incomplete`: Docker had a damaged copy of these files, which is now removed. Send them again."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`unreachable`: Docker doesn't answer."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "400":
          description: "`bad-request`: the image has another name."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "500":
          description: "`engine-refused`: Docker can't read the archive."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /apps/{app}/logs:
    get:
      summary: An app's output as text.
      description: The lines of `/logs` without their times.
      parameters:
        - { name: app, in: path, required: true, schema: { type: string } }
        - { $ref: "#/components/parameters/Follow" }
        - { $ref: "#/components/parameters/Tail" }
        - { $ref: "#/components/parameters/Since" }
      responses:
        "200":
          description: Standard output and standard error. A device that doesn't answer is named in a line in parentheses.
          content: { text/plain: { schema: { type: string } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "503": { $ref: "#/components/responses/Unreachable" }
  /logs:
    get:
      summary: The output of apps from all devices, in the order of time, also of containers that are gone.
      parameters:
        - { $ref: "#/components/parameters/Apps" }
        - { $ref: "#/components/parameters/Follow" }
        - { $ref: "#/components/parameters/Tail" }
        - { $ref: "#/components/parameters/Since" }
        - { name: until, in: query, description: Seconds since 1970., schema: { type: number, minimum: 0, maximum: 1099511627776 } }
      responses:
        "200": { $ref: "#/components/responses/Frames" }
        "400": { $ref: "#/components/responses/Invalid" }
        "503": { $ref: "#/components/responses/Unreachable" }
  /logs/sources:
    servers: [{ url: "https://device:7701" }]
    get:
      summary: The containers of these apps whose output this device has.
      parameters:
        - { $ref: "#/components/parameters/Apps" }
      responses:
        "200":
          description: The containers, and the device's clock in milliseconds since 1970.
          content:
            application/json:
              schema:
                type: object
                required: [now, sources]
                properties:
                  now: { type: integer }
                  sources:
                    type: array
                    items:
                      type: object
                      required: [app, id, created, isCurrent]
                      properties:
                        app: { type: string }
                        id: { type: string }
                        created: { type: integer, description: Seconds since 1970. }
                        state: { type: string, description: Missing while it may write more. Otherwise the same until it has run again. }
                        isCurrent: { type: boolean }
        "400": { $ref: "#/components/responses/Invalid" }
        "503": { $ref: "#/components/responses/Unreachable" }
  /logs/sources/{id}:
    servers: [{ url: "https://device:7701" }]
    get:
      summary: The output of one of these containers. That of an unknown one is empty.
      parameters:
        - { name: id, in: path, required: true, schema: { type: string } }
        - { $ref: "#/components/parameters/Follow" }
        - { $ref: "#/components/parameters/Tail" }
        - { $ref: "#/components/parameters/Since" }
      responses:
        "200": { $ref: "#/components/responses/Frames" }
        "400": { $ref: "#/components/responses/Invalid" }
  /sessions:
    servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
    post:
      summary: Runs a command in an app, or copies files from or to it.
      description: |
        For another device, and for `run-service`, the operator must sign the action `session`, with the digest of the body as its only argument (domain
        `poise/session/1`). The header fields `Poise-Request` and `Poise-Signature` carry that. The first frame has the session's ID, and
        its input must begin within a minute. The last frame has the exit status, or why it has failed.
      parameters:
        - { $ref: "#/components/parameters/Node" }
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [action, app]
              properties:
                action: { enum: [exec, run, run-service, attach, signal, stat, read, write] }
                app: { type: string }
                command: { type: array, items: { type: string } }
                entrypoint: { type: array, items: { type: string } }
                environment: { type: array, items: { type: string }, description: "Each is `NAME=value`." }
                user: { type: string }
                workingDirectory: { type: string }
                terminal: { type: array, items: { type: integer }, minItems: 2, maxItems: 2, description: Rows and columns. }
                isDetached: { type: boolean }
                path: { type: string, description: "For `stat`, `read` and `write`. Files travel as a tar archive." }
                takesOwner: { type: boolean, description: Whether written files belong to the container's user. }
                specification: { type: object, description: "Only for `run-service`: the app as in a placement. The chain need not have it." }
                labels: { type: object, additionalProperties: { type: string }, description: Of a new container. }
                hasNoInput: { type: boolean, description: "Whether `attach` leaves the container's input alone." }
                detachKeys: { type: string, description: "The keys that end `attach`, such as `ctrl-p,ctrl-q`." }
                signal: { type: integer, minimum: 1, maximum: 64, description: "For `signal`: its number on Linux." }
      responses:
        "200": { $ref: "#/components/responses/Frames" }
        "400": { $ref: "#/components/responses/Invalid" }
        "403":
          description: The operator has not signed this request, or it was used before.
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "404": { $ref: "#/components/responses/Unknown" }
        "503": { $ref: "#/components/responses/Unreachable" }
  /sessions/{id}:
    servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
    put:
      summary: The input of a session. The body stays open until the session has ended.
      parameters:
        - { name: id, in: path, required: true, schema: { type: string } }
        - { $ref: "#/components/parameters/Node" }
      requestBody:
        content: { application/vnd.docker.multiplexed-stream: { schema: { type: string, format: binary } } }
      responses:
        "204": { description: The session has ended. }
        "404": { $ref: "#/components/responses/Unknown" }
        "503": { $ref: "#/components/responses/Unreachable" }
  /containers:
    servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
    get:
      summary: The containers of a device's apps, with their images and what they use.
      parameters:
        - { $ref: "#/components/parameters/Node" }
        - { name: usage, in: query, description: "Whether to measure them, which takes two seconds.", schema: { type: boolean, default: false } }
        - { name: ending, in: query, description: "Apps, with commas between them. The answer waits until their containers have ended, for two seconds at most.", schema: { type: string } }
      responses:
        "200":
          description: Sizes are in bytes.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [app, imageID]
                  properties:
                    app: { type: string }
                    imageID: { type: string }
                  additionalProperties:
                    type: integer
                    description: "`exitCode` if it has ended. `imageBytes`, or with `usage`: `cpuMillicores`, `memoryBytes`, `memoryLimit`, `received`, `sent`, `read`, `written`, `processes`."
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "503": { $ref: "#/components/responses/Unreachable" }
  /transfers:
    servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
    get:
      summary: How far the device is with copying the files of apps.
      parameters:
        - name: devices
          in: query
          description: >-
            On the socket: the names of up to 32 devices to ask instead, with commas. One that is unknown, or doesn't
            answer within two seconds, is left out.
          schema: { type: string }
      responses:
        "200":
          description: Sorted by app.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [app, kind, doneBytes, totalBytes]
                  properties:
                    app: { type: string }
                    kind: { type: string, enum: [move, standby, backup, restore] }
                    doneBytes: { type: integer }
                    totalBytes: { type: integer, description: "0 if it is not known." }
                    bytesPerSecond: { type: integer, description: "Of the last 15 seconds. Missing in the first one." }
        "503": { $ref: "#/components/responses/Unreachable" }
  /images/pulls:
    get:
      summary: The images that were pulled with this route, by name.
      responses:
        "200":
          description: A submission gives `newest` to the apps that have one of `earlier`.
          content:
            application/json:
              schema:
                type: object
                additionalProperties:
                  type: object
                  required: [newest, earlier]
                  properties:
                    newest: { $ref: "#/components/schemas/ImageDigests" }
                    earlier: { type: array, items: { $ref: "#/components/schemas/ImageDigests" } }
    post:
      summary: Pulls an image from its registry.
      parameters:
        - { name: name, in: query, required: true, schema: { type: string, minLength: 1, maxLength: 512 } }
        - { name: built, in: query, schema: { type: boolean }, description: "Take the image that this device has just built, and pull nothing." }
      requestBody:
        required: true
        description: The images that apps have under this name now.
        content: { application/json: { schema: { type: array, items: { $ref: "#/components/schemas/ImageDigests" } } } }
      responses:
        "200":
          description: The newest image.
          content: { application/json: { schema: { $ref: "#/components/schemas/ImageDigests" } } }
        default:
          description: Why Docker or the registry has refused.
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /data/inventory:
    post:
      servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
      summary: The volumes and folders on a device's disk.
      parameters:
        - { name: node, in: query, schema: { type: string }, description: "Only on the Unix socket: the key of the device to ask. Default: this one." }
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [names, isWhole, images]
              properties:
                names: { type: array, items: { $ref: "#/components/schemas/StoredName" } }
                isWhole: { type: boolean, description: "Also all other data of the site, what is set aside, and sizes." }
                images: { type: array, items: { type: string }, description: Images whose volumes are wanted. }
                layers: { type: array, items: { type: string }, description: Apps whose writable layers are searched for databases. }
                written: { type: array, items: { $ref: "#/components/schemas/StoredName" }, description: Data whose other writers are wanted. }
      responses:
        "200":
          description: What the device has.
          content:
            application/json:
              schema:
                type: object
                required: [stored, imageVolumes, ticket]
                properties:
                  stored:
                    type: array
                    items:
                      type: object
                      required: [part, isEmpty]
                      properties:
                        part: { $ref: "#/components/schemas/DataPart" }
                        app: { type: string }
                        isEmpty: { type: boolean }
                        bytes: { type: integer }
                        changedAt: { type: integer, description: Milliseconds since 1970. }
                        setAsideAt: { type: integer }
                        expires: { type: boolean, description: Whether the device removes it after a day. }
                        isStale: { type: boolean, description: "Whether a move has left it behind, or it is being removed." }
                  imageVolumes: { type: object, additionalProperties: { type: array, items: { type: string } } }
                  unmountedDatabases: { type: object, additionalProperties: { type: array, items: { type: string } }, description: Paths by app. }
                  writers:
                    type: array
                    description: The containers outside of the cluster that have some of `written` mounted for writing.
                    items:
                      type: object
                      required: [container, state, data]
                      properties:
                        container: { type: string }
                        state: { enum: [running, revivable, stopped], description: Docker starts a revivable one when it starts itself. }
                        data: { type: array, items: { $ref: "#/components/schemas/StoredName" } }
                        project: { type: string, description: Its project of Docker Compose. }
                  freeBytes: { type: integer, description: Of the disk with Docker's data. }
                  ticket: { type: string, description: "For one `POST /data/requests`." }
        "400":
          description: "`invalid-json`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "404":
          description: "`unknown-node`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "413":
          description: "`body-too-large`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`no-placement`, `no-address`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /data/transfers/{id}:
    servers: [{ url: "https://device:7701" }]
    parameters: &transfer
      - { name: id, in: path, required: true, schema: { type: integer }, description: Of a transfer that a block has ordered from the client to this device. }
    post:
      summary: Ask whether the data can come here, before its replicas are sent.
      requestBody:
        required: true
        content: { application/json: { schema: { type: object, properties: { userNamespace: { type: object } } } } }
      responses:
        "200":
          description: Whether all files are here already.
          content: { application/json: { schema: { type: object, required: [isComplete], properties: { isComplete: { type: boolean } } } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Refused" }
  /data/transfers/{id}/complete:
    servers: [{ url: "https://device:7701" }]
    parameters: *transfer
    post:
      summary: Check the states of the replicas, and write them to the disk.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: array
              items:
                type: object
                required: [index, state]
                properties:
                  index: { type: integer, description: "Of its data in the order. Its replica is `volume:/INDEX`, followed by the target." }
                  target: { type: string, description: The path of an anonymous volume. }
                  app: { type: string }
                  state: { type: string }
      responses:
        "204": { description: All is on the disk. }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/Refused" }
  /data/requests:
    post:
      servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
      summary: Read or change data on a device.
      description: |
        The request is a JSON object: `node`, the device's key; its `ticket`; `action`; and `items`, each with a `part`, with its `folder`
        in the archive, and with the `app` that a new volume is for. The Unix socket passes on a request for another device.

        `read` answers with the parts as they all were at one moment. The answer has frames:
        a byte for the kind, four for the length, and the content. 1: bytes of a tar archive. 2: its end. 3: the names of the members so
        far that count, each ending with a zero byte. 4: the end, with the milliseconds of the pause. 5: a failure, with its reason.

        With an item's `file`, `read` answers with only that file of the part.
        `receive` unpacks the body beside a part, as its state `received`, and `fetch` a part of a backup: the request then has `backups`, and its item `entry` and `leaf`. In an exchange, the paths in an item's `excluded` stay as they are. `exchange` puts such states, or those that were set aside, in
        place, and sets aside what is there. `set-aside` and `remove` do what they say. `fetch-files` gets the single files of an item's `app` from the `folder` of a backup, for the app's next start.

        `prepare-exchange` changes no data. It keeps the items for the chore whose subject is the request's number `exchange`,
        also across a restart. The request's `files` are items as for `fetch-files`, which take effect with that chore.

        `list`, `pick` and `merge` keep the first item in step with a user's folder. Their bodies and answers have the binary
        encodings of `FolderSync.swift`. `list` tells the state of files, and `pick` answers with some of them in frames.
        `merge` moves files that were received into the part, and removes others.
      parameters:
        - { name: Poise-Request, in: header, required: true, schema: { type: string }, description: The request in base 64. }
        - name: Poise-Signature
          in: header
          schema: { type: string }
          description: "Needed on the TCP port: the operator's signature, in base 64, of the encoded text `poise/data-request/1` and the request's bytes."
      requestBody:
        content:
          application/x-tar: { schema: { type: string, format: binary } }
          application/octet-stream: { schema: { type: string, format: binary } }
      responses:
        "200":
          description: The frames, the listing, or the time of the merge.
          content:
            application/octet-stream: { schema: { type: string, format: binary } }
        "204": { description: The change is on the disk. }
        "400":
          description: "`invalid-json`, `invalid-archive`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "403":
          description: "`not-the-operator`, `used-request`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "404":
          description: "`unknown-node`, `unknown-data`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "409":
          description: "`busy`: an app still has the data here. `refused`, `foreign-volume`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`no-placement`, `no-address`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "507":
          description: "`disk-full`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /operator/tickets:
    post:
      servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
      summary: A ticket for one signed request of the operator, within two minutes.
      parameters:
        - { name: node, in: query, schema: { type: string }, description: "Only on the Unix socket: the key of the device to ask. Default: this one." }
      responses:
        "200":
          description: The ticket.
          content: { application/json: { schema: { type: object, required: [ticket], properties: { ticket: { type: string } } } } }
        "404":
          description: "`unknown-node`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`no-placement`, `no-address`, `no-answer`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /operator/key:
    post:
      servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
      summary: Put the operator's key on a device, or delete it there.
      parameters:
        - { name: node, in: query, schema: { type: string }, description: "Only on the Unix socket: the key of the device to ask. Default: this one." }
        - { name: Poise-Request, in: header, required: true, schema: { type: string }, description: "An encoded request of the operator in base 64, with the action `add-key` or `remove-key`." }
        - { name: Poise-Signature, in: header, required: true, schema: { type: string }, description: The operator's signature of it in base 64. }
      requestBody:
        description: The 32 bytes of the key's seed; none to delete it.
        content: { application/octet-stream: { schema: { type: string, format: binary } } }
      responses:
        "204": { description: The change is on the disk. }
        "400":
          description: "`bad-request`: it is another key"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "403":
          description: "`not-the-operator`, `used-request`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "404":
          description: "`unknown-node`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "409":
          description: "`no-container`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "413":
          description: "`body-too-large`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "500":
          description: "`key-not-changed`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`no-placement`, `no-address`, `no-answer`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /operator/key/check:
    post:
      summary: Look now whether this device has the operator's key. Otherwise migrator does so once an hour.
      responses:
        "200":
          description: What it has found.
          content: { application/json: { schema: { type: object, required: [hasKey], properties: { hasKey: { type: boolean } } } } }
        "409":
          description: "`no-container`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "500":
          description: "`key-not-changed`"
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503": { $ref: "#/components/responses/Unreachable" }
  /network:
    get:
      summary: The site network as this device has it.
      responses:
        "200":
          description: Where the packets for each app go, and which ports are published.
          content: { application/json: { schema: { $ref: "#/components/schemas/Network" } } }
        "503":
          description: "`no-placement`: planner has not sent a placement yet."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /network/fence:
    delete:
      summary: Lets this device's apps go on without a quorum, until it has a lease again.
      responses:
        "204": { description: Their packets pass. }
        "409":
          description: "`not-fenced`: no app is silent for lack of the other devices."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }

  /network/address-checks:
    post:
      summary: Whether the site can have this address.
      description: The device asks its local network for a second who has it.
      parameters:
        - { name: address, in: query, required: true, schema: { type: string, format: ipv4 } }
        - name: any-network
          in: query
          description: Whether it may be in another network than that of the devices. A device without that network takes it for free.
          schema: { type: boolean, default: false }
      responses:
        "204": { description: "It is free, or the site has it already." }
        "400": { $ref: "#/components/responses/Invalid" }
        "409":
          description: "`bad-address`: a host has it, or it is not in the network of the devices."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`no-placement`: planner has not sent a placement yet."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /network/connections:
    post:
      servers: [{ url: "http://localhost" }, { url: "https://device:7701" }]
      summary: The connections that apps have opened, as far as a device's kernel remembers them.
      parameters:
        - { name: node, in: query, schema: { type: string }, description: "Only on the Unix socket: the key of the device to ask. Default: this one." }
      responses:
        "200":
          description: Those that got an answer.
          content: { application/json: { schema: { type: array, items: { type: object, required: [client, server, port, transport] } } } }
        default: { $ref: "#/components/responses/Invalid" }
  /preflight:
    get:
      summary: Whether this device can start and move apps.
      description: Without the test checkpoint of the command `migrator preflight`.
      responses:
        "200":
          description: The checks.
          content:
            application/json:
              schema: { type: array, items: { $ref: "#/components/schemas/Check" } }
  /apps/{app}/ports:
    servers: &network [{ url: "https://device:7701", description: Only on the TCP port. }]
    parameters: [{ $ref: "#/components/parameters/App" }]
    get:
      summary: The ports that the image and the specification of an app on this device name.
      responses:
        "200":
          description: Such as `80/tcp`.
          content: { application/json: { schema: { type: array, items: { type: string } } } }
        "404": { $ref: "#/components/responses/Unknown" }
  /apps/{app}/statistics:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }]
    get:
      summary: What the container of an app on this device uses. It takes two seconds.
      responses:
        "200":
          description: The figures on CPU, memory, disks, processes and network, as in Docker's `/containers/{id}/stats`.
          content: { application/json: { schema: { type: object } } }
        "404": { $ref: "#/components/responses/Unknown" }
  /containers/states:
    servers: *network
    get:
      summary: The states of this device's containers, for the view of Docker's socket.
      responses:
        "200":
          description: By the names of their apps.
          content:
            application/json:
              schema:
                type: object
                additionalProperties:
                  type: object
                  required: [created, status]
                  properties:
                    created: { type: integer, description: Seconds since 1970. }
                    status: { type: string, description: "Docker's words, such as `Up 5 minutes`." }
                    exitCode: { type: integer, description: Only if it has ended. }
  /handoffs:
    servers: *network
    post:
      summary: Offer an app.
      description: |
        The response comes when this device's planner shows the move, earlier containers of the app are put away and no
        other handoff is coming in, and after three seconds at the latest. The same offer can be repeated.
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: "#/components/schemas/Offer" } } }
      responses:
        "200":
          description: Accepted, with the layers that the target has.
          content: { application/json: { schema: { $ref: "#/components/schemas/OfferReply" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "409":
          description: |
            `not-committed`: this device's newest block shows no such move. `busy`: another handoff is coming in, or an
            earlier container of the app is being put away. `undecided`: the app is or was restored here, and only the chain
            can say which device has it. `refused`: this device can't run the app, for example because the app needs a
            path of the device that POISE_PATHS doesn't list, or the source has Poise 0.3 or older.
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "507": { $ref: "#/components/responses/DiskFull" }
  /handoffs/{app}/{incarnation}/image:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    put:
      summary: Send the image.
      description: |
        As `docker save` writes it, without the files of layers that the target has.
      parameters:
        - { $ref: "#/components/parameters/Upload" }
        - { $ref: "#/components/parameters/Offset" }
        - { $ref: "#/components/parameters/Last" }
      requestBody:
        required: true
        content: { application/x-tar: {} }
      responses:
        "204": { description: "The piece has arrived, and more are expected." }
        "200":
          description: Loaded.
          content: { application/json: { schema: { $ref: "#/components/schemas/Part" } } }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
        "507": { $ref: "#/components/responses/DiskFull" }
  /handoffs/{app}/{incarnation}/container:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    post:
      summary: Create the container that the app will be restored in.
      description: |
        From the specification in this device's own chain. The target checks now, while the app still runs at its source,
        whether it can start here: whether a port is in use, a bind mount's folder is missing, a volume of that name belongs
        to something else, a path below POISE_DATA has files that no app has left there, or POISE_PATHS doesn't list a path.
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: "#/components/schemas/ContainerRequest" } } }
      responses:
        "204": { description: The container exists. }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
  /handoffs/{app}/{incarnation}/parts:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    put:
      summary: Send the app's checkpoint.
      description: |
        A tar archive (POSIX pax with extended attributes) of the checkpoint's folder. It replaces the files of an earlier
        try. Nothing is written outside that folder.
      parameters:
        - { $ref: "#/components/parameters/Upload" }
        - { $ref: "#/components/parameters/Offset" }
        - { $ref: "#/components/parameters/Last" }
        - name: name
          in: query
          required: true
          schema: { type: string, enum: [checkpoint] }
        - name: bytes
          in: query
          description: the size of a checkpoint, as far as the source knows it
          schema: { type: integer, minimum: 0, maximum: 1125899906842624 }
        - name: changes
          in: query
          description: The digest of an earlier upload. The archive then has only the pages that have changed since.
          schema: { type: string, pattern: "^[0-9a-f]{64}$" }
      requestBody:
        required: true
        content: { application/x-tar: {}, application/zstd: {} }
      responses:
        "204": { description: "The piece has arrived, and more are expected." }
        "200":
          description: Unpacked. Size and digest of the received archive.
          content: { application/json: { schema: { $ref: "#/components/schemas/Part" } } }
        "400":
          description: "`invalid-query`: a parameter has no valid value."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
        "507": { $ref: "#/components/responses/DiskFull" }
  /handoffs/{app}/{incarnation}/start:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    post:
      summary: Start the container, which then waits for the checkpoint.
      description: |
        The request shortens the time in which the app stands still, but it isn't necessary. The response comes when the
        container waits. It can still receive parts.
      responses:
        "204": { description: The container waits. }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
  /handoffs/{app}/{incarnation}/clients:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    put:
      summary: Tell through which devices the clients of the moving apps have come.
      description: Only in a cluster of format 6. The answers of the apps must return through those devices.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: array
              items:
                type: object
                required: [client, clientPort, isTCP, app, appPort, mark, seconds]
                properties:
                  client: { type: string, format: ipv4 }
                  clientPort: { type: integer, minimum: 0, maximum: 65535 }
                  isTCP: { type: boolean, description: false for UDP }
                  app: { type: string, format: ipv4 }
                  appPort: { type: integer, minimum: 0, maximum: 65535 }
                  mark: { type: integer, description: "0x77000000, and the last two bytes of the device's address" }
                  seconds: { type: integer, minimum: 0, description: until it is forgotten }
      responses:
        "204": { description: This device knows them. }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
  /handoffs/{app}/{incarnation}/restore:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    post:
      summary: Restore the app.
      description: |
        The response comes when the app runs or can't be restored. A repeated request waits for the same result. With `waits: false` the response comes as
        soon as this device keeps the packets for the app, so that the source can send them here. One request is for all apps that move together: none
        of them runs here unless all can.
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: "#/components/schemas/RestoreRequest" } } }
      responses:
        "200":
          description: "As 204, for a request with `wantsSteps: true`. It says where the pause has gone on this device."
          content: { application/json: { schema: { type: object, properties: { steps: { $ref: "#/components/schemas/PauseSteps" } } } } }
        "204": { description: "The app runs here. With `waits: false` it may not run yet. Its source may resume it only if a block says so." }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "409":
          description: |
            `refused`: the app can't be restored here and nothing of it is left, so the source may resume it at once.
            `unmovable`: the same, and the app itself may be the cause. The source believes that when a second device says so.
            `undecided`: the app ran here, or a block has decided already. The source must wait for the chain.
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "422":
          description: "`digest-mismatch`: a part is missing or damaged; `detail` names it."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /replicas/{app}/{incarnation}:
    servers: *network
    parameters: &replica
      - { name: app, in: path, required: true, schema: { type: string }, description: "An app, or `~transfer` with the ID of a transfer as the incarnation." }
      - { $ref: "#/components/parameters/Incarnation" }
      - { $ref: "#/components/parameters/Folder" }
      - { $ref: "#/components/parameters/Move" }
    post:
      summary: Open the replica of one of the app's folders for changes.
      description: A handoff must have created its container. Its restore, or the completion of a copy, commits the changes.
      responses:
        "200":
          description: If the source knows this state, it goes on from there. Otherwise it asks for the listing.
          content: { application/json: { schema: { $ref: "#/components/schemas/ReplicaStatus" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
  /replicas/{app}/{incarnation}/listing:
    servers: *network
    parameters: *replica
    post:
      summary: Drop the changes that are not committed, and list the replica's files with the hashes of their blocks.
      description: The replica's state is then BLAKE2b-256 of 32 zero bytes and the key.
      requestBody:
        required: true
        description: The key of the hashes, which is 8,192 random bytes. For a trusted replica, the marks of files that need no hashes may follow (`RestingFiles.swift`).
        content: { application/octet-stream: {} }
      responses:
        "200":
          description: A stream of entries, each with its length before it (`ListingEntry.swift`).
          content: { application/octet-stream: {} }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
  /replicas/{app}/{incarnation}/changes:
    servers: *network
    parameters: *replica
    put:
      summary: Send a batch of changes. The last one can be repeated.
      parameters:
        - { name: after, in: query, required: true, description: The state before the batch., schema: { type: string, pattern: "^[0-9a-f]{64}$" } }
        - name: state
          in: query
          required: true
          description: BLAKE2b-256 of the earlier state and the body. An empty body leaves the state as it is.
          schema: { type: string, pattern: "^[0-9a-f]{64}$" }
        - name: pace
          in: query
          description: "`urgent` doesn't wait for the disk, and `durable` waits until all batches are on it."
          schema: { type: string, enum: [paced, urgent, durable], default: paced }
        - { name: zstd, in: query, description: Whether the body is compressed., schema: { type: boolean, default: false } }
      requestBody:
        description: Up to 8 MiB of whole changes, each with its length before it (`FileChange.swift`).
        content: { application/octet-stream: {} }
      responses:
        "204": { description: The replica has the new state. }
        "400": { $ref: "#/components/responses/Invalid" }
        "404": { $ref: "#/components/responses/Unknown" }
        "409": { $ref: "#/components/responses/Refused" }
        "507": { $ref: "#/components/responses/DiskFull" }
  /copies/{app}/{incarnation}:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    post:
      summary: Begin a copy of a protected app, which goes on running.
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: "#/components/schemas/StandbyOffer" } } }
      responses:
        "200":
          description: What this device has of the app already.
          content: { application/json: { schema: { $ref: "#/components/schemas/StandbyReply" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/NotChosen" }
        "507": { $ref: "#/components/responses/DiskFull" }
  /copies/{app}/{incarnation}/image:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    put:
      summary: Send the image, as for a handoff.
      parameters:
        - { $ref: "#/components/parameters/Upload" }
        - { $ref: "#/components/parameters/Offset" }
        - { $ref: "#/components/parameters/Last" }
      requestBody:
        required: true
        content: { application/x-tar: {} }
      responses:
        "204": { description: "The piece has arrived, and more are expected." }
        "200":
          description: Loaded.
          content: { application/json: { schema: { $ref: "#/components/schemas/Part" } } }
        "409": { $ref: "#/components/responses/NotChosen" }
        "507": { $ref: "#/components/responses/DiskFull" }
  /copies/{app}/{incarnation}/images:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    post:
      summary: Have a synchronous standby get the images of a new version, before that starts.
      description: The download goes on if the request ends, so it can be repeated with a short timeout.
      responses:
        "204": { description: The images are here. }
        "404":
          description: "`no-image`: no device and no registry has it."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "409": { $ref: "#/components/responses/NotChosen" }
        "507": { $ref: "#/components/responses/DiskFull" }
  /copies/{app}/{incarnation}/parts:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    put:
      summary: Send the app's checkpoint, or its changes.
      description: The earlier copy stays as it is until the new one is complete.
      parameters:
        - { $ref: "#/components/parameters/Upload" }
        - { $ref: "#/components/parameters/Offset" }
        - { $ref: "#/components/parameters/Last" }
        - name: name
          in: query
          required: true
          schema: { type: string, enum: [checkpoint] }
        - name: bytes
          in: query
          description: the size of a checkpoint, as far as the source knows it
          schema: { type: integer, minimum: 0, maximum: 1125899906842624 }
        - name: changes
          in: query
          description: The digest of an earlier upload. The archive then has only the pages that have changed since.
          schema: { type: string, pattern: "^[0-9a-f]{64}$" }
      requestBody:
        required: true
        content: { application/x-tar: {}, application/zstd: {} }
      responses:
        "204": { description: "The piece has arrived, and more are expected." }
        "200":
          description: Size and digest of the received archive.
          content: { application/json: { schema: { $ref: "#/components/schemas/Part" } } }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/NotChosen" }
        "503":
          description: "`unknown-upload`: this device has restarted since the copy began."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "507": { $ref: "#/components/responses/DiskFull" }
  /copies/{app}/{incarnation}/complete:
    servers: *network
    parameters: [{ $ref: "#/components/parameters/App" }, { $ref: "#/components/parameters/Incarnation" }]
    post:
      summary: Replace the earlier copy by what has arrived.
      parameters:
        - name: rest
          in: query
          description: For an app that doesn't run, the session of its `rest` in the placement.
          schema: { type: integer, format: int64, minimum: 0 }
        - name: takenAt
          in: query
          description: The time of the snapshot, in milliseconds since 1970.
          schema: { type: integer, format: int64, minimum: 0 }
      requestBody:
        required: true
        content: { application/json: { schema: { type: array, items: { $ref: "#/components/schemas/Part" } } } }
      responses:
        "204": { description: The copy is complete and on the disk. }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/NotChosen" }
  /rounds:
    servers: *network
    put:
      summary: Send the newest changes of apps to their synchronous standby. The last round can be repeated.
      requestBody:
        required: true
        description: Up to 8 MiB. For each part of each app, its state before the round and its changes (`Round` in `StandbyRounds.swift`).
        content: { application/octet-stream: {} }
      responses:
        "204": { description: The standby has all of the round in its memory. }
        "400": { $ref: "#/components/responses/Invalid" }
        "409": { $ref: "#/components/responses/NotChosen" }
  /backups/meetings:
    servers: *network
    post:
      summary: Wait until all devices of a project's backup have come to the same stage, for three seconds at most.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [number, devices, stage]
              properties:
                number: { type: integer, description: The number of the chore. }
                devices: { type: array, items: { type: string } }
                stage: { type: string, enum: [copied, ready, paused] }
                moment: { type: object, description: The answer at the stage `ready`. }
      responses:
        "200":
          description: All devices are there.
          content: { application/json: { schema: { type: object, required: [id, time, devices] } } }
        default: { $ref: "#/components/responses/Invalid" }
  /backups/repositories:
    servers:
      - { url: "http://localhost", description: The Unix socket. }
      - { url: "https://device:7701", description: The TCP port. }
    post:
      summary: Make or open the repository of backups. It needs the operator's signature for the action `open-backups`.
      requestBody: { $ref: "#/components/requestBodies/BackupQuery" }
      responses:
        "204": { description: Done. }
        default: { $ref: "#/components/responses/Invalid" }
  /backups/entries:
    post:
      summary: List the backups that have succeeded.
      requestBody: { $ref: "#/components/requestBodies/BackupQuery" }
      responses:
        "200":
          description: The oldest first.
          content:
            application/json:
              schema: { type: array, items: { type: object, required: [id, time, tags] } }
        default: { $ref: "#/components/responses/Invalid" }
  /backups/files:
    post:
      summary: Read a file of a backup, or a folder as a tar archive.
      requestBody: { $ref: "#/components/requestBodies/BackupQuery" }
      responses:
        "200":
          description: Frames, as for the action `read` of `/data/requests`.
          content:
            application/octet-stream:
              schema: { type: string, format: binary }
        default: { $ref: "#/components/responses/Invalid" }
  /backups/images:
    post:
      summary: Load the images of an app that this device lacks.
      requestBody: { $ref: "#/components/requestBodies/BackupQuery" }
      responses:
        "204": { description: Done. }
        default: { $ref: "#/components/responses/Invalid" }
  /backups/originals:
    post:
      summary: Find out which devices of a saved site still run.
      requestBody:
        required: true
        content: { application/json: { schema: { type: array, items: { type: object, required: [id, name, migratorKey] } } } }
      responses:
        "200":
          description: Their names.
          content: { application/json: { schema: { type: array, items: { type: string } } } }
        default: { $ref: "#/components/responses/Invalid" }
  /updates/snapshots:
    servers: *network
    post:
      summary: Keep the data of an app before the update of one that depends on it. While that takes, the answer is 503 `under-way`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [app, incarnation, dependency, stage]
              properties:
                app: { type: string, description: The app that is updated. }
                incarnation: { type: integer, description: Of its new version. }
                dependency: { type: string }
                stage: { type: string, enum: [copy, keep] }
      responses:
        "204": { description: Done. }
        default: { $ref: "#/components/responses/Invalid" }
  /repository/{kind}:
    servers:
      - { url: "http://localhost", description: The Unix socket passes it on to the device with the folder. }
      - { url: "https://device:7701", description: The TCP port. }
    parameters:
      - { name: kind, in: path, required: true, schema: { type: string } }
    get:
      summary: The configuration of a repository in a folder, or the list of its files of one kind.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
  /repository/{kind}/{name}:
    servers:
      - { url: "http://localhost", description: The Unix socket passes it on to the device with the folder. }
      - { url: "https://device:7701", description: The TCP port. }
    parameters:
      - { name: kind, in: path, required: true, schema: { type: string } }
      - { name: name, in: path, required: true, schema: { type: string } }
    get:
      summary: A file of that repository, or a range of it.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
    post:
      summary: Add a file. One that exists stays as it is.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
    delete:
      summary: Remove a lock.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
  /second-repository/{kind}:
    servers:
      - { url: "http://localhost", description: The Unix socket passes it on to the device with the folder. }
      - { url: "https://device:7701", description: The TCP port. }
    parameters:
      - { name: kind, in: path, required: true, schema: { type: string } }
    get:
      summary: The same for the second place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
  /second-repository/{kind}/{name}:
    servers:
      - { url: "http://localhost", description: The Unix socket passes it on to the device with the folder. }
      - { url: "https://device:7701", description: The TCP port. }
    parameters:
      - { name: kind, in: path, required: true, schema: { type: string } }
      - { name: name, in: path, required: true, schema: { type: string } }
    get:
      summary: The same for the second place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
    post:
      summary: The same for the second place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
    delete:
      summary: The same for the second place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
  /former-repository/{place}/{kind}:
    servers:
      - { url: "http://localhost", description: The Unix socket passes it on to the device with the folder. }
      - { url: "https://device:7701", description: The TCP port. }
    parameters:
      - { name: place, in: path, required: true, schema: { type: integer }, description: An index of the placement's formerTargets. }
      - { name: kind, in: path, required: true, schema: { type: string } }
    get:
      summary: The same for a former place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
  /former-repository/{place}/{kind}/{name}:
    servers:
      - { url: "http://localhost", description: The Unix socket passes it on to the device with the folder. }
      - { url: "https://device:7701", description: The TCP port. }
    parameters:
      - { name: place, in: path, required: true, schema: { type: integer }, description: An index of the placement's formerTargets. }
      - { name: kind, in: path, required: true, schema: { type: string } }
      - { name: name, in: path, required: true, schema: { type: string } }
    get:
      summary: The same for a former place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
    post:
      summary: The same for a former place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
    delete:
      summary: The same for a former place for backups.
      responses:
        "2XX": { description: As restic's REST server answers. }
        default: { $ref: "#/components/responses/Invalid" }
  /installers:
    post:
      summary: Keep the body as an installer for `poise upgrade`.
      parameters:
        - { name: further, in: query, schema: { type: string }, description: With any value the earlier ones stay. }
      responses:
        "200":
          description: Its digest.
          content:
            application/json:
              schema: { type: object, required: [digest] }
        default: { $ref: "#/components/responses/Invalid" }
  /installers/{digest}:
    servers:
      - { url: "https://device:7701", description: The TCP port. }
    parameters:
      - { name: digest, in: path, required: true, schema: { type: string } }
    get:
      summary: That installer.
      responses:
        "200":
          description: The file.
          content:
            application/octet-stream:
              schema: { type: string, format: binary }
        default: { $ref: "#/components/responses/Invalid" }
  /images/identities:
    post:
      summary: What the image of an app consists of, such as its health check.
      description: The image is fetched if this device lacks it.
      requestBody:
        required: true
        content:
          application/json:
            schema: { type: object, description: The app's specification. }
      responses:
        "200":
          description: The image's layers and configuration.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Image" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404":
          description: "`no-image`: neither a device nor its registry has it."
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
  /images/architectures:
    get:
      summary: The architectures that an image exists for.
      description: A name with a digest is looked up in its registry, any other on this device.
      parameters:
        - { name: name, in: query, required: true, schema: { type: string, minLength: 1 } }
      responses:
        "200":
          description: Sorted, and empty if nobody can tell.
          content: { application/json: { schema: { type: array, items: { type: string } } } }
        "400": { $ref: "#/components/responses/Invalid" }

  /images/digests:
    servers:
      - { url: "http://localhost", description: The Unix socket. }
      - { url: "https://device:7701", description: The TCP port. }
    get:
      summary: Which image a name stands for.
      description: |
        On the Unix socket the image is looked for on this device, then in its registry, which pulls it, and then on other devices. On
        the TCP port only on this device.
      parameters:
        - { name: name, in: query, required: true, schema: { type: string, minLength: 1 } }
        - name: newest
          in: query
          description: Whether to ask the registry first. Only on the Unix socket.
          schema: { type: boolean, default: false }
        - name: offline
          in: query
          description: Whether to ask only devices, and no registry. Only on the Unix socket.
          schema: { type: boolean, default: false }
      responses:
        "200":
          description: The digests that an app's specification can have.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/ImageDigests" }
        "400": { $ref: "#/components/responses/Invalid" }
        "404":
          description: "`no-image`: nobody has it. On the TCP port `unknown-image`."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "502":
          description: "`registry-failed`: with `newest`, the image came from a registry that sends none now. An image that was built on a device needs no registry."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
        "503":
          description: "`unreachable`: Docker does not answer."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /images/archives:
    servers: *network
    get:
      summary: Which images this device keeps as archives.
      description: |
        Other devices decide by it whether they must keep an image. An image is named by the digest of its content, or without one by a
        digest of its name.
      responses:
        "200":
          description: The archives.
          content:
            application/json:
              schema:
                type: object
                required: [kept, declined, hasRoom]
                properties:
                  kept: { type: array, items: { type: string } }
                  declined: { type: array, items: { type: string }, description: Those that it can't get or store now. }
                  hasRoom: { type: boolean, description: Whether its disk has room for more. }
  /images:
    servers: *network
    get:
      summary: An image of one of the site's apps.
      description: >-
        For a device that has to start the app, or keeps the image for it. It comes from Docker, or from an archive.
        An image that the operator has built or pulled here is sent too, for one-off containers.
        If Docker has another image and no app is known for it, the answer waits up to 30 s for a block with that app.
      parameters:
        - name: name
          in: query
          required: true
          description: The name in the app's specification.
          schema: { type: string }
        - name: digest
          in: query
          description: That of the image's content, if the specification has one.
          schema: { type: string, pattern: "^[0-9a-f]{64}$" }
      responses:
        "200":
          description: As `docker save` writes it, compressed with zstd. `docker load` can read it.
          content: { application/zstd: {} }
        "404":
          description: "`unknown-image`: no app of the site uses it, or this device doesn't have it."
          content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  /health:
    get:
      summary: Whether the service can do its work.
      description: >-
        The check `journal` warns until a lost journal is rebuilt. `files` passes, and names the files, standbys and images that were
        damaged in the last week.
      responses:
        "200":
          description: It can.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
        "503":
          description: It can't; the checks contain the reason.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
  /health/ready:
    get:
      summary: The same.
      responses:
        "200":
          description: It can.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
        "503":
          description: It can't.
          content: { application/health+json: { schema: { $ref: "#/components/schemas/Health" } } }
  /metrics:
    get:
      summary: Counters and gauges in Prometheus' text format.
      description: Failed requests of both listeners are counted in `poise_http_problems_total{problem}`.
      responses:
        "200": { description: The metrics., content: { text/plain: { schema: { type: string } } } }
  /openapi.yaml:
    get:
      summary: This document.
      responses:
        "200": { description: The document., content: { application/yaml: { schema: { type: object } } } }
components:
  parameters:
    Folder: { name: name, in: query, required: true, description: "`layer` (the container's writable layer), or `volume:` and the mount's path. A single file is sent as a folder with the file `.poise-single-file`.", schema: { type: string } }
    Move: { name: move, in: query, description: "True for a handoff, and false for a standby.", schema: { type: boolean, default: false } }
    Apps: { name: apps, in: query, required: true, description: "1 to 48 names, with commas.", schema: { type: string } }
    Follow: { name: follow, in: query, description: Whether to wait for more output., schema: { type: boolean, default: false } }
    Tail: { name: tail, in: query, description: "Lines from the end; by default all.", schema: { type: integer, minimum: 0, maximum: 1000000 } }
    Since: { name: since, in: query, description: Seconds since 1970., schema: { type: number, minimum: 0, maximum: 1099511627776, default: 0 } }
    Node: { name: node, in: query, description: "Only on the Unix socket: the name of the device to ask. Default: this one.", schema: { type: string } }
    Upload:
      name: upload
      in: query
      required: true
      description: |
        Large data is sent in pieces of about 1 MiB, one request after the other. If a connection breaks off, the same piece is sent again.
        All pieces have the same random number here.
      schema: { type: string, pattern: "^[0-9a-f]{64}$" }
    Offset:
      name: offset
      in: query
      required: true
      description: How many bytes come before this piece.
      schema: { type: integer, minimum: 0, maximum: 1125899906842624 }
    Last:
      name: last
      in: query
      description: Whether this is the last piece. Its response comes when everything is stored.
      schema: { type: boolean, default: false }
    App:
      name: app
      in: path
      required: true
      schema: { type: string, pattern: "^[a-z0-9][a-z0-9._-]{0,62}$" }
    Incarnation:
      name: incarnation
      in: path
      required: true
      description: Of the app at its target; with the app it names the handoff.
      schema: { type: integer, minimum: 0 }
  responses:
    Frames:
      description: |
        Frames as Docker has them: a byte for the kind, three zeros, four bytes for the length, and the content. The kinds are 0 input,
        1 output, 2 error output, 3 failure, 4 heartbeat, 5 `APP DEVICE` of the following lines, 6 a notice, 7 a notice that lines are
        missing, 8 the session's ID, 9 `ROWS COLUMNS`, 10 end of the input, 11 exit status. A log's line begins with its time and a space.
      content: { application/vnd.docker.multiplexed-stream: { schema: { type: string, format: binary } } }
    Unreachable:
      description: "`no-placement`: planner has not sent a placement yet. `unreachable`: Docker or the device does not answer. `busy`: too many sessions."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Invalid:
      description: "`invalid-json`, `invalid-path` or `invalid-query`."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Unknown:
      description: "`unknown-handoff`: no such handoff is open here, or its image or container is missing. Send the offer again."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    Refused:
      description: "`refused`: `detail` contains the reason. `undecided`: the handoff accepts no more data."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    NotChosen:
      description: |
        `not-committed`: this device's newest block has not chosen it for copies of the app. `unknown-copy` and
        `digest-mismatch`: parts are missing here, so begin the copy again. `refused`: `detail` contains the reason.
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
    DiskFull:
      description: "`disk-full`: less space is free than POISE_MINIMUM_FREE_MIB."
      content: { application/problem+json: { schema: { $ref: "#/components/schemas/Problem" } } }
  requestBodies:
    BackupQuery:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [target]
            properties:
              target: { type: object, required: [name, access], description: As in the placement. }
              entry: { type: [string, "null"], description: The ID of a backup. }
              path: { type: [string, "null"] }
              app: { type: [object, "null"], description: An app's specification. }
  schemas:
    ImageDigests:
      type: object
      required: [content]
      properties:
        content: { type: string, pattern: "^[0-9a-f]{64}$", description: Of the image's layers and configuration. }
        registry: { type: string, description: "Of the image in its registry, such as `sha256:…`." }
        volumes: { type: string, pattern: "^[0-9a-f]{64}$", description: "Of the image's `VOLUME` paths, if it has any." }
        architectures: { type: array, items: { type: string }, description: Known only in a cluster with several. }
    StoredName:
      type: object
      required: [kind, name]
      properties:
        kind: { enum: [volume, folder, image] }
        name: { type: string, description: "A volume's name, a path, or the app with the volumes without a name." }
    DataPart:
      type: object
      required: [name]
      properties:
        name: { $ref: "#/components/schemas/StoredName" }
        target: { type: string, description: Where a volume without a name is in its container. }
        aside: { type: string, description: The name of a state that was set aside. }
    VolumeMount:
      type: object
      required: [kind, source, target, readOnly]
      properties:
        kind: { type: string, enum: [volume, bind, tmpfs, remote], description: Only `remote` ones are tried. }
        source: { type: string }
        target: { type: string }
        readOnly: { type: boolean }
        options: { type: [string, "null"], description: "Docker's options for the volume, a line `NAME=VALUE` for each." }
    Secret:
      type: object
      required: [secret]
      properties:
        secret: { type: string, description: "32 bytes, base 64" }
    NodeID: { type: string, pattern: "^[0-9a-f]{64}$", description: A node's public key. }
    Offer:
      type: object
      required: [app, incarnation, from, image, remaining]
      properties:
        app: { type: string }
        incarnation: { type: integer }
        from: { $ref: "#/components/schemas/NodeID" }
        image: { $ref: "#/components/schemas/Image" }
        remaining: { type: integer, description: Milliseconds until the source gives up the move. }
        userNamespace:
          type: object
          description: Absent unless Docker has the setting `userns-remap`. It must be the same at the target.
          required: [root]
          properties:
            root: { type: string, description: "The device's user and group that an app's root is, such as `100000.100000`." }
    Image:
      type: object
      required: [layers, entrypoint, command, environment, user, workingDirectory, healthCheck]
      properties:
        layers: { type: array, maxItems: 1000, items: { type: string }, description: "Digests of the uncompressed layers, lowest first." }
        entrypoint: { type: array, items: { type: string } }
        command: { type: array, items: { type: string } }
        environment: { type: array, items: { type: string } }
        user: { type: string }
        workingDirectory: { type: string }
        healthCheck: { type: array, items: { type: string }, description: The command of its health check. }
        volumes: { type: array, items: { type: string }, description: "The paths of its lines `VOLUME`." }
    OfferReply:
      type: object
      properties:
        knownLayers:
          type: integer
          description: How many of the layers, from the lowest, the target has. Absent if it has the whole image.
    StandbyOffer:
      type: object
      required: [from, image, usesReplicas]
      properties:
        from: { $ref: "#/components/schemas/NodeID" }
        image: { $ref: "#/components/schemas/Image" }
        userNamespace: { type: object, description: as in an offer }
        usesReplicas: { type: boolean, description: Always true. Poise 0.4 keeps its replicas open only then. }
        sizes: { type: array, items: { type: object }, description: "The `data` and `bytes` of a default standby's first snapshot." }
    StandbyReply:
      type: object
      required: [parts]
      properties:
        knownLayers: { type: integer, description: as in the reply to an offer }
        parts:
          type: object
          description: The digest of the last upload of each part that is here.
          additionalProperties: { type: string, pattern: "^[0-9a-f]{64}$" }
    ContainerRequest:
      type: object
      required: [from, image, imageVolumes]
      properties:
        from: { $ref: "#/components/schemas/NodeID" }
        image: { $ref: "#/components/schemas/Image" }
        imageVolumes:
          type: array
          items: { type: string }
          description: Where the app's container has volumes without a name. It may have more than its image asks for.
    RestoreRequest:
      type: object
      required: [from, parts, remaining, waits, wantsSteps]
      properties:
        from: { $ref: "#/components/schemas/NodeID" }
        parts: { type: array, items: { $ref: "#/components/schemas/Part" }, description: What was sent. }
        remaining: { type: integer, description: Milliseconds that are left of the move. }
        waits: { type: boolean, description: Whether the response comes only when the app runs. }
        wantsSteps: { type: boolean, description: Whether the response says where the pause has gone. }
        others:
          type: object
          additionalProperties: { type: array, items: { $ref: "#/components/schemas/Part" } }
          description: What was sent of each other app that moves together with this one, by its name. All must be there.
        restarts:
          type: object
          additionalProperties: { type: string }
          description: By app, why one that uses the network of another comes without its memory.
        standbys:
          type: object
          additionalProperties: { $ref: "#/components/schemas/NodeID" }
          description: By app, its synchronous standby on a third device, if that has exactly the files that were sent.
    ReplicaStatus:
      type: object
      required: [isStaged, isUnderWay, isTrusted]
      properties:
        state: { type: string, pattern: "^[0-9a-f]{64}$", description: Missing if no source knows the replica's content. }
        isStaged: { type: boolean, description: "Whether it is part of a standby, so that changes wait for the commit." }
        isUnderWay: { type: boolean, description: Whether a listing or batches have come since the last commit. }
        isTrusted: { type: boolean, description: Whether its listing may leave the hashes of resting files out. }
    Part:
      type: object
      required: [part, bytes, digest]
      properties:
        part: { type: string }
        bytes: { type: integer }
        digest: { type: string, pattern: "^[0-9a-f]{64}$", description: "BLAKE2b-256 of the archive, or the state of the replica." }
    Move:
      type: object
      required:
        [app, incarnation, direction, from, to, cause, phase, outcome, reason, bytes, imageBytes, checkpointBytes, layerBytes,
         volumeBytes, phasesMs, startedAt]
      properties:
        app: { type: string }
        incarnation: { type: integer }
        direction: { enum: [outgoing, incoming] }
        from: { type: string, description: The device's name. }
        to: { type: string }
        cause:
          enum: [balance, by-hand, drain, leaving, data, memory]
          description: "Why the app moves: to level the load, as the operator has ordered, or because its device is drained or leaves."
        phase: { type: string, description: "The present phase, or the last one." }
        outcome: { enum: [in-progress, done, refused, abandoned] }
        reason: { type: string, description: "Why it failed, or what it waits for." }
        bytes: { type: integer, description: Everything that was sent. }
        imageBytes: { type: integer }
        checkpointBytes: { type: integer }
        layerBytes: { type: integer }
        volumeBytes: { type: integer }
        downtimeMs:
          type: integer
          description: |
            From the moment when the app's packets began to wait until the target confirmed the restore, or until the app was resumed here.
            Absent at the target, and if the app was not stopped.
        phasesMs: { type: object, additionalProperties: { type: integer } }
        steps: { $ref: "#/components/schemas/PauseSteps" }
        startedAt: { type: integer, description: Milliseconds since 1970. }
        endedAt: { type: integer }
    PauseSteps:
      type: array
      description: Where the pause of a move has gone, in the order of time. The names are for people, and may change.
      items: { type: object, required: [name, microseconds], properties: { name: { type: string }, microseconds: { type: integer } } }
    Network:
      type: object
      required: [network, apps]
      properties:
        network: { type: string, description: "The addresses of all apps, such as 10.99.0.0/16." }
        address: { type: string, description: "The site's own address, if it has one." }
        problem: { type: string, description: "Why it isn't set up on this device, if so." }
        encryptedTo: { type: array, items: { type: string }, description: The devices to which this one sends through WireGuard. }
        apps:
          type: array
          items:
            type: object
            required: [app, address, names, ports]
            properties:
              app: { type: string }
              address: { type: string, description: It never changes. }
              device:
                type: string
                description: The name of the device that gets the app's packets. Absent while they wait for the end of a move.
              names: { type: array, items: { type: string }, description: Other apps reach the app by them. }
              networks: { type: array, items: { type: string }, description: Set while the site isolates its networks. }
              ports:
                type: array
                items:
                  type: object
                  required: [published, target, protocol, isOpenHere]
                  properties:
                    published: { type: integer, description: The device's port. }
                    target: { type: integer, description: The app's port. }
                    protocol: { enum: [tcp, udp] }
                    isOpenHere: { type: boolean, description: False if another program uses the port on this device. }
                    getsClients: { type: boolean, description: "False for a replica that doesn't work, while others do." }
                    last: { type: integer, description: The end of a range of ports. }
                    address: { type: string, description: The only address at which it answers. }
    Check:
      type: object
      required: [name, ok, found, advice]
      properties:
        name: { type: string }
        ok: { type: boolean }
        found: { type: string }
        advice: { type: string, description: What to do; empty if the check succeeded. }
    Health:
      type: object
      required: [status, version, serviceId, checks]
      properties:
        status: { enum: [pass, warn, fail] }
        version: { type: string }
        serviceId: { const: migrator }
        checks:
          type: object
          description: |
            `planner` (its feeds), `docker` and `network` (the site network on this device). If there is a problem also
            `runtime` (Docker doesn't know the runtime `poise`), `firewall` (it keeps other devices out), `placement`
            (planner is behind the block that this device has applied) and `apps` (what is being retried).
          additionalProperties:
            type: object
            required: [status]
            properties:
              status: { enum: [pass, warn, fail] }
              output: { type: string }
    Problem:
      type: object
      required: [type, title, status, detail]
      properties:
        type: { type: string }
        title: { type: string }
        status: { type: integer }
        detail: { type: string }
