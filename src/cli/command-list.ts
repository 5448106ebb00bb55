import type { CommandGroup } from "./command.ts";

const kv = () => import("./commands/kv.ts");
const cluster = () => import("./commands/cluster.ts");
const clusterControl = () => import("./commands/cluster-control.ts");
const leader = () => import("./commands/leader.ts");
const segments = () => import("./commands/segments.ts");
const members = () => import("./commands/members.ts");
const snapshot = () => import("./commands/snapshot.ts");
const log = () => import("./commands/log.ts");
const group = () => import("./commands/group.ts");
const queue = () => import("./commands/queue.ts");
const queueSettings = () => import("./commands/queue-settings.ts");
const producer = () => import("./commands/producer.ts");
const context = () => import("./commands/context.ts");
const backup = () => import("./commands/backup.ts");
const certs = () => import("./commands/certs.ts");
const chaos = () => import("./commands/chaos.ts");
const sim = () => import("./commands/sim.ts");
const config = () => import("./commands/config.ts");

/** Every command. Only the one that the command line names is loaded. */
export const BALSA: CommandGroup = {
  summary:
    "A replicated, durable, totally ordered log: three nodes, one leader, every record synced\n" +
    "on a majority before it is acknowledged.",
  details:
    "Examples:\n" +
    "  balsa cluster up           start three nodes and watch them\n" +
    '  balsa append "hello"       append one record\n' +
    "  balsa tail -o start        print every record, then follow\n" +
    "  balsa cluster kill leader  see what happens\n\n" +
    "Data goes to stdout, everything else to stderr. Exit codes: 0 ok, 1 error, 2 cannot\n" +
    "connect, 3 invalid value or config, 4 server error, 5 unhealthy, 6 I/O or directory in\n" +
    "use, 7 no leader or quorum, 8 corruption, 9 outcome unknown, 10 invariant violated, 124\n" +
    "timeout, 128 bad flags, 130 and 143 signals. More: docs/reference/cli.md",
  commands: {
    cluster: {
      summary: "A cluster on this machine: start it, break it, stop it",
      details:
        "The nodes are those of the Procfile, or three where there is none. `cluster up` runs\n" +
        "their supervisor; the other commands talk to it from any terminal, in the same\n" +
        "directory.",
      commands: {
        up: {
          summary: "Start three nodes, or those of the Procfile, and supervise them",
          load: async () => (await cluster()).up,
        },
        down: {
          summary: "Stop the running local cluster gracefully",
          load: async () => (await cluster()).down,
        },
        status: {
          summary: "The processes of the running local cluster",
          alias: "ps",
          load: async () => (await clusterControl()).status,
        },
        logs: {
          summary: "The log messages of the nodes, in words",
          load: async () => (await clusterControl()).logs,
        },
        kill: {
          summary: "Kill nodes at once, without a chance to clean up",
          load: async () => (await clusterControl()).kill,
        },
        pause: {
          summary: "Freeze nodes (SIGSTOP): they keep their ports and do not answer",
          load: async () => (await clusterControl()).pause,
        },
        resume: {
          summary: "Continue paused nodes (SIGCONT)",
          load: async () => (await clusterControl()).resume,
        },
        isolate: {
          summary: "Cut nodes off from the other nodes",
          load: async () => (await clusterControl()).isolate,
        },
        heal: {
          summary: "Reconnect isolated nodes",
          load: async () => (await clusterControl()).heal,
        },
        restart: {
          summary: "Start nodes again: those that are down, or the named ones",
          load: async () => (await clusterControl()).restart,
        },
        wipe: {
          summary: "Delete the data of the whole stopped cluster",
          load: async () => (await cluster()).wipe,
        },
      },
    },
    append: {
      summary: "Append records: the given values, or the lines of stdin",
      load: async () => (await import("./commands/append.ts")).append,
    },
    tail: {
      summary: "Print records, and follow what is appended",
      alias: "consume",
      load: async () => (await import("./commands/tail.ts")).tail,
    },
    get: {
      summary: "Show one record, and its place in a segment file",
      load: async () => (await import("./commands/get.ts")).get,
    },
    log: {
      summary: "Create, list and delete named logs",
      details:
        "Each log has its own offsets, leader, settings, groups and rights. Commands mean the\n" +
        "default log, unless --log or $BALSA_LOG names another: `balsa append --log orders hi`.",
      commands: {
        create: {
          summary: "Create a log",
          load: async () => (await log()).create,
        },
        copy: {
          summary: "Copy a log with its offsets, times, groups and queues",
          load: async () => (await import("./commands/log-copy.ts")).copy,
        },
        extend: {
          summary: "Add partitions to a log",
          load: async () => (await log()).extend,
        },
        list: {
          summary: "List the logs with their leaders, offsets and sizes",
          alias: "ls",
          load: async () => (await log()).list,
        },
        describe: {
          summary: "Show one log and its settings",
          load: async () => (await log()).describe,
        },
        delete: {
          summary: "Delete a log with all its partitions and records, for good",
          alias: "rm",
          load: async () => (await log()).remove,
        },
      },
    },
    kv: {
      summary: "The log as a map from keys to values",
      details:
        "`balsa config set key.index=true` keeps all records, and allows every command but ls.\n" +
        "`balsa config set cleanup.policy=compact` allows ls too, but deletes all records of a\n" +
        "key except the newest, for good. `balsa tail -k KEY` shows the records that a key has.",
      commands: {
        get: {
          summary: "Print the value of a key",
          load: async () => (await kv()).get,
        },
        put: {
          summary: "Store a value under a key",
          load: async () => (await kv()).put,
        },
        del: {
          summary: "Delete a key",
          alias: "rm",
          load: async () => (await kv()).del,
        },
        ls: {
          summary: "List the keys, or those that begin with a prefix",
          alias: "list",
          load: async () => (await kv()).ls,
        },
        watch: {
          summary: "Print changes as they are written",
          load: async () => (await kv()).watch,
        },
      },
    },
    group: {
      summary: "Consumer groups and their positions",
      details:
        "A program becomes a member with `client.group(name)` or `balsa tail --group NAME`. The\n" +
        "log keeps the position of the group, so another member continues where one has stopped.",
      commands: {
        list: {
          summary: "List the groups with their positions and lag",
          alias: "ls",
          load: async () => (await group()).list,
        },
        describe: {
          summary: "Show one group",
          load: async () => (await group()).describe,
        },
        seek: {
          summary: "Set the position of a group",
          load: async () => (await group()).seek,
        },
        delete: {
          summary: "Delete a group and its position",
          load: async () => (await group()).remove,
        },
      },
    },
    queue: {
      summary: "Work queues: run a script as a worker, and look after the jobs",
      details:
        "Each record of a log is a job, which one of the queue's workers gets. A worker is\n" +
        "`balsa queue work`, or a program that calls `log.queue(name).work(handler)`. The first\n" +
        "worker creates the queue. docs/guide/queues.md explains it.",
      commands: {
        work: {
          summary: "Run a command for each job, with the job's value on its stdin",
          load: async () => (await import("./commands/queue-work.ts")).work,
        },
        list: {
          summary: "List the queues with their lag, open jobs and workers",
          alias: "ls",
          load: async () => (await queue()).list,
        },
        describe: {
          summary: "Show one queue, its workers, and the jobs that need attention",
          load: async () => (await queue()).describe,
        },
        pause: {
          summary: "Let no further job start",
          load: async () => (await queueSettings()).pause,
        },
        resume: {
          summary: "End a pause",
          load: async () => (await queueSettings()).resume,
        },
        set: {
          summary: "Change the window or the rate limit",
          load: async () => (await queueSettings()).set,
        },
        retry: {
          summary: "Run parked or delayed jobs now",
          load: async () => (await queue()).retry,
        },
        redrive: {
          summary: "Send dead letters back, as new jobs",
          load: async () => (await import("./commands/queue-redrive.ts")).redrive,
        },
        drop: {
          summary: "Give up jobs without running them",
          load: async () => (await queue()).drop,
        },
        delete: {
          summary: "Delete a queue; the records stay",
          load: async () => (await queue()).remove,
        },
      },
    },
    producer: {
      summary: "See and delete the named producers",
      details:
        "A producer gets its name by `client.producer({ name })` or `append --producer`.\n" +
        "The log remembers its last sequence number, so it can continue after a crash.",
      commands: {
        list: {
          summary: "List the named producers",
          alias: "ls",
          load: async () => (await producer()).list,
        },
        delete: {
          summary: "Forget a producer; its records stay",
          load: async () => (await producer()).remove,
        },
      },
    },
    status: {
      summary: "All nodes in one table: role, term, positions, lag, segments",
      load: async () => (await import("./commands/status.ts")).status,
    },
    leader: {
      summary: "Who leads, and hand over to another node",
      details:
        "Every append goes through the leader. It can hand over to a follower that has its\n" +
        "whole log, which takes a moment; otherwise a new leader needs an election timeout.",
      commands: {
        show: {
          summary: "Show who leads, since when, and who could take over",
          load: async () => (await leader()).show,
        },
        transfer: {
          summary: "Hand the leadership to another node, without a failed append",
          load: async () => (await leader()).transfer,
        },
        prefer: {
          summary: "Name the nodes that should lead whenever they can",
          load: async () => (await leader()).prefer,
        },
        history: {
          summary: "List who led which term, and why it changed",
          load: async () => (await leader()).history,
        },
      },
    },
    segments: {
      summary: "The files of the log",
      details:
        "A log is a sequence of segments. The last one is active: it is written. A full segment\n" +
        "is closed, and sealed soon after. Sealed ones never change and are equal byte for byte\n" +
        "on every node. Where the policy compacts, compacted ones come before them.",
      commands: {
        list: {
          summary: "List the segments of a node or a data directory",
          alias: "ls",
          load: async () => (await segments()).list,
        },
        info: {
          summary: "Show everything about one segment, and when it will be deleted",
          load: async () => (await segments()).info,
        },
        retention: {
          summary: "Show why each segment is kept, and when it will be deleted",
          load: async () => (await import("./commands/segments-retention.ts")).retention,
        },
        trim: {
          summary: "Delete the oldest records on every node, for good",
          load: async () => (await segments()).trim,
        },
        roll: {
          summary: "Start a new segment on every node",
          load: async () => (await segments()).roll,
        },
        plan: {
          summary: "Propose a segment size, and show the arithmetic",
          load: async () => (await import("./commands/segments-plan.ts")).plan,
        },
      },
    },
    snapshot: {
      summary: "Checkpoints and compacted files, which replace deleted segments",
      details:
        "A checkpoint is written whenever a segment is sealed: position, settings, log start,\n" +
        "voters. Where the policy compacts, compacted segments and their manifest are stored\n" +
        "with it.",
      commands: {
        trigger: {
          summary: "Take a snapshot now, for compaction and for followers",
          load: async () => (await snapshot()).trigger,
        },
        list: {
          summary: "List the checkpoints and compacted files of a node or a directory",
          alias: "ls",
          load: async () => (await snapshot()).list,
        },
        info: {
          summary: "Show the contents of a checkpoint or a manifest",
          load: async () => (await snapshot()).info,
        },
        verify: {
          summary: "Check every byte of checkpoints, manifests and compacted files",
          load: async () => (await snapshot()).verify,
        },
      },
    },
    members: {
      summary: "The nodes that belong to the cluster",
      details:
        "A new node is a learner first: it gets the log and does not vote. The members change\n" +
        "one step at a time, by entries of the log; configuration files name only the first ones.",
      commands: {
        list: {
          summary: "List the members, and who of them votes",
          alias: "ls",
          load: async () => (await members()).list,
        },
        add: {
          summary: "Add a node, which gets the log and does not vote yet",
          load: async () => (await members()).add,
        },
        update: {
          summary: "Say where a member is that has moved",
          load: async () => (await members()).update,
        },
        promote: {
          summary: "Make a learner a voter",
          load: async () => (await members()).promote,
        },
        remove: {
          summary: "Remove a node from the cluster",
          load: async () => (await members()).remove,
        },
        replace: {
          summary: "Give the place of a voter to another node, or to the same one on a new disk",
          load: async () => (await members()).replace,
        },
      },
    },
    certs: {
      summary: "Certificates and tokens: who may connect to a cluster",
      details:
        "Nodes prove to each other who they are by certificates of the cluster's own authority.\n" +
        "Clients use a certificate or a token. docs/guide/tls.md explains it.",
      commands: {
        create: {
          summary: "Make an authority, and certificates for nodes and clients",
          load: async () => (await certs()).create,
        },
        renew: {
          summary: "Replace certificates before they expire, or the authority",
          load: async () => (await certs()).renew,
        },
        list: {
          summary: "List certificates, and when they expire",
          alias: "ls",
          load: async () => (await certs()).list,
        },
        token: {
          summary: "Make a token for a client without a certificate",
          load: async () => (await certs()).token,
        },
      },
    },
    backup: {
      summary: "Copies of the log outside the cluster, for the day when it is lost",
      details:
        "A backup folder is an ordinary directory, best on another machine or a mounted disk.\n" +
        "It stores each segment once, for all backups that need it. `balsa restore` makes a new\n" +
        "cluster of a backup, or brings one log back.",
      commands: {
        create: {
          summary: "Copy the log from a running follower, except for what was copied before",
          load: async () => (await backup()).create,
        },
        list: {
          summary: "List the backups in a folder",
          alias: "ls",
          load: async () => (await backup()).list,
        },
        verify: {
          summary: "Check every byte of the backups in a folder",
          load: async () => (await backup()).verify,
        },
        prune: {
          summary: "Delete old backups, and the files that no other backup needs",
          load: async () => (await backup()).prune,
        },
      },
    },
    restore: {
      summary: "Make a new cluster from a backup, or bring one log back",
      load: async () => (await import("./commands/restore.ts")).restore,
    },
    wait: {
      summary: "Wait for a leader, a healthy cluster, an offset, or a member",
      load: async () => (await import("./commands/wait.ts")).wait,
    },
    check: {
      summary: "Check whether the cluster is healthy, or whether a node may be stopped",
      load: async () => (await import("./commands/check.ts")).check,
    },
    context: {
      summary: "Clusters on other machines, by name",
      details:
        "A context has the addresses of a cluster and the files by which you identify yourself.\n" +
        "Commands use that of BALSA_CONTEXT, else the one of `balsa context use`, else the\n" +
        "cluster on this machine.",
      commands: {
        add: {
          summary: "Store where a cluster is, and how you identify yourself",
          load: async () => (await context()).add,
        },
        use: {
          summary: "Choose the cluster for all commands",
          load: async () => (await context()).use,
        },
        list: {
          summary: "List the stored clusters; * marks the one that commands use",
          alias: "ls",
          load: async () => (await context()).list,
        },
        remove: {
          summary: "Forget a cluster",
          alias: "rm",
          load: async () => (await context()).remove,
        },
      },
    },
    lesson: {
      summary: "Learn Raft and log storage in 21 lessons, on running or simulated nodes",
      load: async () => (await import("./commands/lesson.ts")).lesson,
    },
    chaos: {
      summary: "Break real processes, links and disks under load, and check every promise",
      details: "Scenarios are YAML files in cluster/chaos; docs/reference/chaos.md has the faults.",
      commands: {
        run: {
          summary: "Break a cluster of real processes under load, and check what clients saw",
          load: async () => (await chaos()).run,
        },
        list: {
          summary: "The scenarios that come with Balsa",
          load: async () => (await chaos()).list,
        },
      },
    },
    start: {
      summary: "Run one node in the foreground",
      load: async () => (await import("./commands/start.ts")).start,
    },
    dump: {
      summary: "Print the frames of segments, and checkpoints, from the files alone",
      load: async () => (await import("./commands/dump.ts")).dump,
    },
    verify: {
      summary: "Check all bytes of a log, from the files alone",
      load: async () => (await import("./commands/verify.ts")).verify,
    },
    repair: {
      summary: "Repair the data directory of a stopped node without help from other nodes",
      load: async () => (await import("./commands/repair.ts")).repair,
    },
    rescue: {
      summary: "Make a new cluster from the disks that are left when a majority is lost",
      load: async () => (await import("./commands/rescue.ts")).rescue,
    },
    upgrade: {
      summary: "Let the cluster use the features of its newer program",
      load: async () => (await import("./commands/upgrade.ts")).upgrade,
    },
    sim: {
      summary: "Break simulated clusters and check every promise",
      details:
        "The nodes are the real ones; clock, network and disks are simulated from a seed.\n" +
        "See docs/reference/checks.md.",
      commands: {
        run: {
          summary: "Run one simulation, and check every promise",
          load: async () => (await sim()).run,
        },
        search: {
          summary: "Look for a seed that breaks a promise, on all cores",
          load: async () => (await import("./commands/sim-search.ts")).search,
        },
        replay: {
          summary: "Run the simulation of a trace again, and compare line by line",
          load: async () => (await sim()).replay,
        },
        shrink: {
          summary: "Make a failing simulation smaller while the same check still fails",
          load: async () => (await sim()).shrink,
        },
        matrix: {
          summary: "Corrupt the disks of a cluster in every way, and see it repaired or halted",
          load: async () => (await import("./commands/sim-matrix.ts")).matrix,
        },
      },
    },
    trace: {
      summary: "Print what happened: on running nodes, or in a trace file",
      load: async () => (await import("./commands/trace.ts")).trace,
    },
    view: {
      summary: "Show the log, segments and votes of all nodes in the web UI",
      load: async () => (await import("./commands/view.ts")).view,
    },
    debug: {
      summary: "What maintainers need to find an error",
      details: "See docs/guide/troubleshooting.md.",
      commands: {
        bundle: {
          summary: "Collect state, settings, metrics and logs in one file, without records",
          load: async () => (await import("./commands/debug.ts")).bundle,
        },
      },
    },
    why: {
      summary: "Why is an entry not committed, a node not the leader, a segment still here?",
      load: async () => (await import("./commands/why.ts")).why,
    },
    maelstrom: {
      summary: "Run one node of the Maelstrom workbench over stdin and stdout",
      load: async () => (await import("./commands/maelstrom.ts")).maelstrom,
    },
    config: {
      summary: "The configuration of one node, and the settings of the log on all nodes",
      details:
        "`print` is about the configuration of one node: a flag wins over a BALSA_* variable, a\n" +
        "variable over the file, the file over the default. `get` and `set` are about the\n" +
        "settings of the log, which are replicated: the files only propose them to an empty\n" +
        "log.",
      commands: {
        print: {
          summary: "Print the configuration that a node would run with",
          load: async () => (await config()).print,
        },
        get: {
          summary: "Show the replicated settings of the log",
          load: async () => (await config()).get,
        },
        set: {
          summary: "Change settings of the log on all nodes, while they run",
          load: async () => (await config()).set,
        },
      },
    },
    version: {
      summary: "Versions of this program, of the format on disk, of the protocol",
      load: async () => (await import("./commands/version.ts")).version,
    },
    completion: {
      summary: "Print a completion script for bash or zsh",
      load: async () => (await import("./commands/version.ts")).completion,
    },
  },
};
