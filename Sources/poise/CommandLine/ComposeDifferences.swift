/// Where `poise` is not `docker compose`. `make reference` writes a page from this.
/// The test `words_of_compose` holds both against Docker Compose's own help.
struct ComposeDifferences: Encodable {
    struct Entry: Encodable {
        /// Each is a command, or a command and a flag.
        var words: [String]
        var text: String

        init(_ words: String..., text: String) { self.init(words, text: text) }

        init(_ words: [String], text: String) {
            self.words = words
            self.text = text
        }
    }

    /// Why a command, or a command with a flag, makes no sense in a cluster; nil if it does.
    static func refusal(of words: String) -> String? { Self().refused.first { $0.words.contains(words) }?.text }

    /// The commands of Docker Compose in which `--dry-run` can't work.
    private static let withoutDryRun = [
        "attach", "config", "cp", "down", "events", "exec", "images", "kill", "logs", "ls", "port", "ps", "pull",
        "restart", "rm", "run", "start", "stats", "stop", "top", "version", "wait",
    ]

    /// Each text has the reason, and what to use.
    let refused = [
        Entry(
            "create", "up --no-start",
            text: "the cluster chooses a device only when an app starts. Use `poise build` to prepare, and `poise up`"),
        Entry(
            "pause", "unpause",
            text: """
                the cluster pauses and resumes apps itself, for moves and snapshots. Use `poise stop` and `poise \
                start`
                """),
        Entry(
            "watch", "up --watch", "up -w",
            text: """
                an app doesn't run beside your files. Use `docker compose watch` to develop, and `poise up --build`
                """),
        Entry(
            "up --attach", "up --attach-dependencies", "up --abort-on-container-exit", "up --exit-code-from",
            text: "apps outlive the command, as with -d. Use `poise logs -f` and `poise wait` after it"),
        Entry(
            "up -t",
            text: """
                devices replace containers by themselves, also after the command has ended. Set `stop_grace_period`
                """),
        Entry(
            "down --rmi",
            text: "each device removes the images that Poise has brought a day after their last app. Leave it out"),
        Entry(
            "exec --privileged",
            text: "each device decides what its apps may do. Give the service `privileged: true`, or use `poise run "
                + "--cap-add`"),
        Entry(
            "run --detach", "run -d", "run --name",
            text: "a one-off container may be on any device, and nothing would watch it there. Use `poise exec -d`, or "
                + "give a service a profile and run `poise up SERVICE`"),
        Entry(
            "run --publish", "run -p", "run --service-ports", "run -P", "run --use-aliases",
            text: "names and published ports lead to apps, on all devices. Give a service a profile and run `poise up "
                + "SERVICE`"),
        Entry("run --remove-orphans", text: "it changes no app that the cluster has. Use `poise up --remove-orphans`"),
        Entry(
            "attach --sig-proxy",
            text: "a signal ends only the command, because it would resume an app that is paused for a snapshot. Use "
                + "`poise stop`"),
        Entry("--compatibility", text: "the cluster names containers itself, and follows `deploy`. Leave it out"),
        Entry(
            withoutDryRun.map { "\($0) --dry-run" },
            text: "the cluster can't tell what devices would do. `poise up --dry-run` shows what a file would change"),
    ]

    let different = [
        Entry(
            "up",
            text: "It works as with `-d --wait`, and an app that crashes, or loses writes in a failover "
                + "meanwhile, gives the exit status 1."),
        Entry("up WORD", text: "The word is a Compose file if that file exists, and otherwise a service."),
        Entry("up --timeout", text: "It is the time to wait for the apps, as `--wait-timeout` is."),
        Entry(
            "up",
            text:
                "An app keeps its exact image until `poise pull`, `poise build`, `--pull` or `--build`. It doesn't get "
                + "one from `docker pull` or `docker compose build`."),
        Entry(
            "ps",
            text: "It lists the whole cluster, except with `-p`, `--services`, `--status` or `--filter`. `-q` prints "
                + "names."),
        Entry("up --pull never", text: "A device must have the image. The others then fetch that very image."),
        Entry(
            "up -V",
            text: "It refuses an app that writes to single mounted files, which lie in its "
                + "anonymous volumes."),
        Entry(
            "down", text: "With a service it removes only that, and neither its dependents nor the volumes of others."),
        Entry(
            "run -v", text: "With a folder, the command must be typed on the app's device, which must allow the path."),
        Entry("ps --format", "stats --format", text: "They take `table` and `json`, and the JSON has Poise's fields."),
        Entry("config", text: "It prints what Poise has understood, as JSON. `--format yaml` prints what Compose has."),
        Entry("top", text: "It shows the load of this device. For processes, use `poise exec APP ps`."),
        Entry(
            "run",
            text: "An app that the cluster has runs in that version, and starts no others. `--rm` always holds."),
        Entry("kill", text: "It stops apps as `stop -t 0` does. If another signal ends an app, its `restart` applies."),
        Entry("pull", text: "It gets the images that the cluster's apps have. `up` gets one that is new in the file."),
        Entry(
            "logs", "stop", "start", "restart",
            text: "They mean all apps of the project, also those of other profiles, and fail if it has none."),
        Entry("build", "push", text: "They work on a device, also through `--host`."),
        Entry(
            "--ansi", "--progress", "--parallel",
            text: "They have no effect. Progress is redrawn only on a terminal, and each device has its own pace."),
    ]
}
