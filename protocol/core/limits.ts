/**
 * Limits that users can hit or that several files must agree on. A limit that concerns one file is
 * defined there. Names end in the unit, unless the value is a count.
 *
 * A table that all users share gives each of them only a part of its limit: see
 * actors/shared/auth/shared-limit.ts.
 */
export const limits = {
  /** The encoded items of one page of a list: less than half of the lowest `max_payload`. */
  pageBytes: 480 * 1024,
  /** A message between coords. protocol/nats/payload-sizes.ts lowers it to fit `max_payload`. */
  quorumMessageBytes: 1280 * 1024,
  /**
   * The data of one znode. Slightly more than fits into a frame of ZooKeeper's default
   * jute.maxbuffer.
   */
  znodeDataBytes: 1024 * 1024,
  /**
   * Like Linux' PATH_MAX. Paths appear in every message, and a longer one is almost certainly a
   * mistake.
   */
  pathBytes: 4096,
  /** Entries of one ACL; each is checked on every access. */
  aclEntries: 64,
  /** Operations of a multi over NATS, whose reply must fit into one message. */
  multiOperations: 1000,
  /**
   * Operations of a multi over TCP: more than fit into a frame of ZooKeeper's default
   * jute.maxbuffer.
   */
  tcpMultiOperations: 60_000,
  /**
   * The size of any one operation: the largest data, plus a path, an ACL and the caller's
   * identities.
   */
  multiBytes: 1152 * 1024,
  /**
   * The largest `jute.maxbuffer`. A ZooKeeper client's write above `znodeDataBytes`,
   * `tcpMultiOperations` or `multiBytes` is
   * replicated in parts, but is still encoded and copied without a pause.
   */
  largeRequestBytes: 16 * 1024 * 1024,
  /** Such a write in the log, with the caller's identities and the ACLs that stand for them. */
  largeOperationBytes: 17 * 1024 * 1024,
  /** The batch of operations in one slot. An operation above `batchBytes` gets a slot to itself. */
  batchOperations: 4096,
  batchBytes: 640 * 1024,
  /**
   * Slots proposed but not yet decided. Limits memory, and what a new leader must propose again.
   */
  slotsInFlight: 64,
  /**
   * Operations that a coord queues for the leader. Further requests fail with TOO_MANY_REQUESTS.
   */
  operationsWaiting: 50_000,
  /** The total size of those operations. */
  waitingBytes: 64 * 1024 * 1024,
  /**
   * Unanswered writes of one session; also the number of replies stored per session for
   * deduplication.
   */
  sessionOutstanding: 1024,
  /**
   * The size of one session's stored replies. Only large multis reach it; the oldest replies are
   * dropped first.
   */
  sessionReplyBytes: 2 * 1024 * 1024,
  /**
   * The size of all sessions' stored replies. Above it a writing session keeps only its last reply.
   */
  replyBytes: 256 * 1024 * 1024,
  /** Open sessions. Opening another fails with TOO_MANY_REQUESTS. */
  sessions: 50_000,
  /** Recent open and attach operations that are remembered per session, to recognize duplicates. */
  sessionAttachHistory: 16,
  /** Requests of one session that its client queues. Further ones fail with TOO_MANY_REQUESTS. */
  clientWaiting: 16_384,
  /** The data in those requests: limits a client's memory while the quorum is unavailable. */
  clientWaitingBytes: 64 * 1024 * 1024,
  /**
   * A shorter timeout would expire sessions during an election; a longer one would keep dead
   * clients' ephemeral znodes.
   */
  sessionTimeoutMinMs: 2_000,
  sessionTimeoutMaxMs: 60_000,
  sessionTimeoutDefaultMs: 10_000,
  /** The largest `maxSessionTimeout`, which replaces `sessionTimeoutMaxMs` for ZooKeeper's clients. */
  tcpSessionTimeoutMaxMs: 86_400_000,
  /**
   * A watch costs about 350 bytes. ZooKeeper has no limit, and clients of large clusters set
   * hundreds of thousands.
   */
  watchesPerSession: 500_000,
  /** Child names in one reply. A longer list is paged, with `more` set. */
  childrenPerPage: 10_000,
  /** ZooKeeper's protocol promises no order. Its listings are sorted up to this many names. */
  sortedListingNames: 10_000,
  /** Znodes that one `get.bulk` request reads. */
  pathsPerGet: 1000,
  /** How long a member keeps trying to answer a read or a ping. */
  requestDeadlineMs: 10_000,
  /**
   * Task requests that a master retains until a leader has handled them, their size and their age.
   * Beyond the size a request gets TOO_MANY_REQUESTS; beyond the others it is dropped and counted.
   */
  retainedRequests: 50_000,
  retainedBytes: 64 * 1024 * 1024,
  retainedMs: 120_000,
  /** A task request without a key runs at most once if NATS delays it by less than this. */
  requestDelayMs: 5_000,
  taskRequestBytes: 64 * 1024,
  /**
   * A task request including its payload (environment and files). The stored task must fit into a
   * znode.
   */
  submissionBytes: 512 * 1024,
  filesPerTask: 256,
  /** Entries of `artifacts`: each may be a directory or a pattern. */
  artifactPatternsPerTask: 64,
  /** Artifact files and directories of one task or array element; one reply lists them all. */
  artifactFilesPerTask: 10_000,
  /** Files that one task receives from its dependencies; its agent keeps the list in memory. */
  inputFilesPerTask: 100_000,
  /** One chunk of a file over HTTP, which is also the most that is resent after a failure. */
  fileChunkBytes: 2 * 1024 * 1024,
  /** Fits into a message even as JSON text, where one byte may take six characters. */
  fileChunkOverNatsBytes: 160 * 1024,
  /** The same in MessagePack, and the most that a reply with several files has. */
  rawChunkBytes: 512 * 1024,
  /** Concurrent file requests at one agent; each holds a chunk in memory. */
  concurrentFileRequests: 32,
  /** The lifetime of a file access grant, and the longest that a transfer may take. */
  fileGrantMs: 86_400_000,
  /** One scheduler call, which may launch many tasks. */
  frameworkCallBytes: 512 * 1024,
  /**
   * An HTTP request body: enough for such a call as indented JSON, or to reconcile about 30,000
   * tasks.
   */
  httpBodyBytes: 4 * 1024 * 1024,
  /**
   * HTTP connections of one process: two per framework, plus operator streams. A further one evicts
   * another (docs/design/actors.md#http-overload).
   */
  httpConnections: 4096,
  /** The total size of partly received HTTP requests. */
  httpArrivingBytes: 64 * 1024 * 1024,
  /**
   * The total size of responses and events that clients have not read yet. `/state` of a large
   * cluster has tens of megabytes.
   */
  httpUnreadBytes: 512 * 1024 * 1024,
  /** WebSocket connections of the web UI at one master. */
  webUiConnections: 256,
  /** One request of the web UI; large enough for a submission. */
  webUiRequestBytes: 1024 * 1024,
  /** Concurrent requests on one web UI connection. */
  webUiRequestsInFlight: 64,
  /** A web UI connection with this much unread data is closed; the browser reconnects. */
  webUiUnreadBytes: 8 * 1024 * 1024,
  /** Downloads of the web UI at one master. Each holds about a megabyte. */
  webUiDownloads: 32,
  launchesPerAccept: 1000,
  /** Tasks of one LAUNCH_GROUP. Each refers to all others, and all are persisted in one write. */
  tasksPerGroup: 64,
  /** One message between a framework and its executor, in base64. */
  executorMessageBytes: 256 * 1024,
  /**
   * `data` and `labels` of an executor's status update. Five statuses are persisted with the task.
   */
  statusDetailsBytes: 16 * 1024,
  /**
   * All volumes of an agent are stored in one znode, including destroyed ones whose directory still
   * exists.
   */
  volumesPerAgent: 128,
  /**
   * Reservations on one agent, including volumes. They share one znode, and each is accounted
   * separately.
   */
  reservationsPerAgent: 128,
  reservationBytesPerAgent: 128 * 1024,
  volumesPerTask: 16,
  /** Persisted frameworks, including torn-down ones, whose ids can never subscribe again. */
  frameworks: 1000,
  /** Users, without removed ones. Each appears in the configuration of every NATS server. */
  users: 2000,
  groupsPerUser: 64,
  /** All grants are stored in one znode. */
  grants: 2000,
  /** The oldest entries are dropped first. The masters' logs contain them too. */
  auditEntries: 20_000,
  /** Roles with explicit settings. */
  roles: 1000,
  /** Roles in one metrics reply; those with the largest allocations are chosen. */
  rolesInMetrics: 300,
  /** Drained agents. Beyond as many gone agents, the oldest unused records expire early. */
  agentsInMaintenance: 10_000,
  /** The maintenance schedule is stored in one znode; this is enough for about 5,000 hosts. */
  maintenanceScheduleBytes: 256 * 1024,
  /** Event streams of the operator API, as in Mesos. A further one evicts the oldest. */
  operatorStreams: 1_000,
  /** Completed tasks shown per framework, as in Mesos; fewer if their labels are long. */
  completedTasks: 1_000,
  completedTaskCharacters: 2 * 1024 * 1024,
  /** Outstanding offers of one framework. */
  offersPerFramework: 10_000,
  /**
   * The rate limit of one framework, a sixth of a master's capacity. Each task or request that a
   * call names counts as one call.
   */
  callsPerSecond: 5_000,
  /**
   * Pending resource requests of one framework. In the worst case the allocator examines each
   * separately.
   */
  requestsPerFramework: 10_000,
  /**
   * Pending resource requests overall, including tasks. Above it, frameworks' new requests are
   * rejected; tasks are not.
   */
  requestsWaiting: 300_000,
  /** Unacknowledged terminal updates of one framework, which stay persisted and are resent. */
  terminalUpdatesPerFramework: 10_000,
  /** Output requests of one framework that agents have not answered yet. */
  outputRequestsPerFramework: 1000,
  /** Waiting and running tasks. Limits the master's memory. */
  tasksLive: 200_000,
  /** Waiting and running calls, which do not count as `tasksLive`. Each takes the master about 1 kB. */
  callsLive: 1_200_000,
  /** The inputs of those calls, as JSON. The leading master and every coord have them in memory. */
  callInputBytesLive: 256 * 1024 * 1024,
  /** As JSON. An input, a result and the output of one call fit into one message together. */
  callInputBytes: 256 * 1024,
  callResultBytes: 256 * 1024,
  callProgressBytes: 1024,
  /** The nesting of an input or result. Code that walks a value would overflow its stack. */
  callJsonDepth: 100,
  callErrorNameCharacters: 128,
  /** Each of an error's message and stack. */
  callErrorCharacters: 4096,
  /** A call's record keeps this much of the end of each stream. The worker's own output has all. */
  callOutputBytes: 16 * 1024,
  /** The calls of one `task.submitCalls`, and their inputs as JSON. They are committed together. */
  callsPerRequest: 500,
  callRequestInputBytes: 384 * 1024,
  /** Ended calls that wait for the history, as JSON. A small one takes 600 bytes. */
  callBytesEnded: 192 * 1024 * 1024,
  /** The same, while the history cannot be written. */
  callBytesEndedWithoutHistory: 16 * 1024 * 1024,
  /** How long an ended call is kept, unless its function has a shorter time. */
  callRetentionSeconds: 86_400,
  /** Longer than a client repeats a request. */
  callRetentionSecondsMin: 120,
  /** A run of a workflow is a call, whose record has all of these at once, as JSON. */
  runInputBytes: 64 * 1024,
  /** The result of one transition: the context, the inputs of new steps, and the output. */
  runStateBytes: 128 * 1024,
  runEventBytes: 32 * 1024,
  /** The events of a run that wait for their transitions. */
  runPendingBytes: 96 * 1024,
  keysPerRun: 1000,
  /** A run keeps this many of its last transitions, for inspection. */
  transitionsPerRun: 100,
  callsPerWorker: 10_000,
  functionsPerWorker: 1000,
  workerDeclarationBytes: 256 * 1024,
  /** The declared functions of all users. */
  functions: 10_000,
  /** The dependencies of all waiting and running tasks. Each takes the master about 300 bytes. */
  dependenciesLive: 2_000_000,
  /** Tasks share an equal list of at least this many dependencies, and a repetition counts a quarter. */
  dependenciesShared: 16,
  /** The dependencies of the ended tasks in the tree. Beyond it, the oldest are archived early. */
  dependenciesEnded: 1_000_000,
  dependenciesPerTask: 10_000,
  /** All dependencies in one job file: a user's share of `dependenciesLive`, so that the job fits. */
  dependenciesPerJob: 1_000_000,
  /** Tasks in one job file. Use an array for more. */
  tasksPerJob: 10_000,
  /** A job file, a service file or a Compose file. The command line parses it in memory. */
  documentBytes: 128 * 1024 * 1024,
  /** Unannounced losses of a task's host, after which it starts apart from other lost tasks. */
  lossesUntilApart: 3,
  /** The same, after which it is held. */
  lossesUntilHeld: 5,
  /** Losses of several hosts at once that do not count toward these two limits, for each task. */
  massLosses: 10,
  /** Rejected launches in a row, after which a task is held. They take about 90 minutes. */
  rejectionsUntilHeld: 100,
  /** Tasks named in one `task.wait`; the reply describes each. */
  tasksPerWait: 1000,
  /** The reports and labels in one reply of `task.wait`, as JSON. Further ones are marked as omitted. */
  waitResultBytes: 256 * 1024,
  /** The delay between two attempts of a task. */
  retryDelaySeconds: 86_400,
  /**
   * Concurrent `task.wait` requests. Well below `operationsWaiting`, so that they cannot starve
   * other requests.
   */
  waits: 10_000,
  /** Concurrent `task.ends` requests that wait for an end. Each commit visits all of them. */
  endPolls: 1000,
  /** The ends that are retained of a task that is requeued again and again after it has ended. */
  endsPerTask: 100,
  /** Each schedule is checked four times a second and holds a whole submission. */
  schedules: 1000,
  /** Tasks of a job that a schedule runs; all are stored in one znode. */
  tasksPerSchedule: 100,
  /** Every agent receives the ready instances of all services, and one reply lists the services. */
  services: 1000,
  /** The largest `count` of a service. Its instances are examined together after each change. */
  instancesPerService: 1000,
  /**
   * The sum of all services' `count`, beyond which only operators add instances. An instance may use
   * the reserve of `tasksLive`, so one user's share of this sum is no larger than that reserve.
   */
  serviceInstances: 40_000,
  /** How long a proxy holds a client while the service's only instance restarts. */
  proxyHoldMs: 30_000,
  /** The connections and requests of one service that a proxy holds. Further ones are rejected. */
  proxyHeldClients: 1024,
  /** The HTTP requests of one service that await their response in a proxy. Further ones get 503. */
  proxyWaitingRequests: 8192,
  /** The client connections to one port of a proxy. Further ones are closed. */
  proxyConnections: 20_000,
  /** The deployments of a service, and the versions of a configuration key, that are retained. */
  revisionsKept: 20,
  /** The domains of all services. One configuration value routes them, and one read returns their state. */
  domains: 200,
  /** Bounds the size of a version's record. */
  domainsPerPort: 32,
  /** Each ingress host orders its own certificates, and Let's Encrypt issues 5 equal ones in a week. */
  ingressHosts: 5,
  /** The text of an error in the report of an ingress host. */
  ingressDetailLength: 300,
  /** A CA's link in that report. It must fit into the remedy of a problem. */
  ingressLinkLength: 700,
  /** The leader holds all configuration keys and named secrets in memory, and one reply lists them. */
  configKeys: 1000,
  /** The retained values of all keys, as JSON. The leader and every coord hold them in memory. */
  configBytesTotal: 32 * 1024 * 1024,
  /** A configuration value must fit into an environment variable. */
  configValueBytes: 64 * 1024,
  /** The values that one service maps. They are stored with the task of each instance. */
  configBytesPerService: 192 * 1024,
  /** All configuration files of an instance are replaced with one message. */
  configKeysPerService: 24,
  /** Each is examined whenever an instance of the service is about to start. */
  dependenciesPerService: 32,
  /** The services of a file are checked and stored in one turn. */
  servicesPerFile: 100,
  /** All are validated in one turn. */
  schedulesPerFile: 100,
  /** Each `${{ config.… }}` or `${{ secret.… }}` can expand to 64 KiB on the agent. */
  valueReferencesPerService: 100,
  /** Tasks that one request retries; their payloads are read first, and held in memory. */
  retriesPerRequest: 5_000,
  /** The notifications of one user that are sent at once. Further ones wait for their turn. */
  sendersPerUser: 32,
  /** Elements of one array. Each becomes a task when it runs. */
  arrayElements: 1_000_000,
  /** A request including the values of an array. It must fit into a znode. */
  arrayRequestBytes: 800 * 1024,
  /**
   * All secrets of one task, as JSON. They are environment variables and are sent with each launch.
   */
  secretsBytes: 64 * 1024,
  /** One named secret: enough for a private key with its chain of certificates. */
  secretValueBytes: 16 * 1024,
  /** The named secrets of one task, and their values together. Each launch carries them too. */
  namedSecretsPerTask: 64,
  namedSecretsBytes: 48 * 1024,
  /**
   * Distinct secret sets and their sealed size. Every master keeps all in memory and lists all ids
   * in one message.
   */
  secretSets: 10_000,
  secretSetsBytes: 32 * 1024 * 1024,
  /** The files and links of one source, and also its directories. Each task gets a copy of all. */
  sourceFiles: 100_000,
  sourceBytes: 1024 ** 3,
  /** A path in a source. It leaves half of `pathBytes` for the directory of the copy. */
  sourcePathBytes: 2048,
  /** A batch of objects before compression. It fits into a message even in base64. */
  sourceBatchBytes: 640 * 1024,
  sourceBatchObjects: 2048,
  sourceHashesPerRequest: 16_384,
  /** Committed sources. Each has a small znode. */
  sources: 20_000,
  /** What each master stores of all sources, compressed. */
  storedSourceBytes: 16 * 1024 ** 3,
  /** Each takes a master about 200 bytes of memory. */
  storedSourceObjects: 2_000_000,
  /**
   * A joined host runs one agent, but a new data directory creates a new agent id while the old one
   * is still registered.
   */
  agentsPerHost: 16,
  /**
   * The self-description of a joined host's agent, as JSON. It is repeated in every offer and agent
   * list.
   */
  agentInfoBytes: 16 * 1024,
  /** The reason of a fault or a drain, which every listing of agents repeats. */
  agentReasonCharacters: 300,
  /**
   * A stored task, including sealed files and variables. It is written together with its first
   * state. protocol/nats/payload-sizes.ts lowers it to fit `max_payload`.
   */
  storedTaskBytes: 960 * 1024,
  /** Occurrences of the placeholder `{}` in one request; each is substituted for each element. */
  placeholdersPerRequest: 1000,
  /**
   * Entries in `env` of an array or gang, which is copied for hundreds of elements or ranks in one
   * turn.
   */
  copiedVariables: 500,
  /**
   * Arrays that one array depends on element by element; each of its elements has that many
   * dependencies.
   */
  arrayDependencies: 100,
  /** All launches of a gang, which are sent in one turn, each with all files and variables. */
  gangBytes: 32 * 1024 * 1024,
  /** Ranks of one gang. Its znode lists them all, and each rank receives the list of all hosts. */
  ranksPerTask: 256,
  /**
   * Attempts on one agent. Its registration lists them all in one message, even with ids of maximum
   * length.
   */
  attemptsPerAgent: 2000,
  /** An agent returns the prefetched tasks that still wait after this time, so that they can run elsewhere. */
  seriesWaitMs: 1000,
  /** Launches, acknowledgements or status updates in one message. Bounds the receiver's turn. */
  agentBatchItems: 512,
  /** Larger amounts are assumed to be a mistake in units. */
  cpusMax: 1_000_000,
  memMiBMax: 1_000_000_000,
  /** The Linux default of fs.nr_open. */
  openFilesMax: 1_048_576,
  listPage: 500,
  /** Columns of the agent chart in `cluster.overview`. */
  overviewColumns: 120,
  /** In one `role.apply`. */
  rolesPerChange: 64,
  /** The length of a search query: enough to name a page of tasks by id. */
  searchCharacters: 48_000,
  /** Terms of a search query; each is tested against every task. */
  searchTerms: 16,
  /** The matches of a search among compacted records. Those that ended earlier are omitted. */
  compactedSearchMatches: 2_000,
  /** Expanded arrays in one search result. */
  openArrays: 50,
  /** Concurrent searches. They are time-sliced, and each may scan half a million tasks. */
  concurrentSearches: 64,
  /** Search results that the leader caches for scrolling, and their total rows: about 30 MB. */
  cachedSearches: 200,
  cachedSearchRows: 2_000_000,
  /** Task numbers in one filter: as many as fit into a request. */
  numbersPerList: 5000,
  /** History entries kept in a task's znode. */
  taskHistory: 32,
  /** The report of a task, which is stored in its znode and in the history. */
  reportBytes: 32 * 1024,
  outputChunkBytes: 64 * 1024,
  /**
   * Each output stream in the reply to `mz.task.exec`. Both fit into a message even after JSON
   * escaping.
   */
  execOutputBytes: 64 * 1024,
  /** Concurrent `exec` commands on one agent, apart from those that stream over NATS. */
  execsPerAgent: 128,
  /** Each may buffer three flow-control windows. srun needs one for each task on another node. */
  streamedExecsPerAgent: 1024,
  /**
   * Completed tasks that an agent shows over HTTP, and exit statuses of nested containers that it
   * keeps.
   */
  completedPerAgent: 500,
  /**
   * Container I/O streams and file downloads at one agent; each may buffer one flow-control window.
   */
  streamsPerAgent: 512,
  /** Concurrent directory listings and file reads for the Mesos endpoints of one agent. */
  concurrentSandboxReads: 128,
  /** Entries of one directory listing by the Mesos endpoints, which have no paging. */
  directoryEntriesListed: 20_000,
  /** The default timeout of a non-streaming `exec`. */
  execSeconds: 30,
  followLeaseMs: 10_000,
  /**
   * Nesting depth of a call to the Mesos API. The schema needs 20; the rest is for nested
   * containers.
   */
  mesosNesting: 64,
  /**
   * Values in one such call, since each costs time and memory however short it is. A RECONCILE of
   * 25,000 tasks fits.
   */
  mesosValues: 128_000,
  /** How much of an invalid input an error message quotes, and how many missing fields it lists. */
  mesosExcerptLength: 1024,
  mesosMissingNamed: 100,
  /**
   * Unread events of an HTTP subscriber, not counting the largest. Above it the connection is
   * closed.
   */
  mesosUnreadBytes: 8 * 1024 * 1024,
  /** Each URI may cost the agent a file descriptor, or the memory for a znode. */
  urisPerTask: 64,
  /** Files extracted from all archives of one task. Protects the disk's inodes. */
  fetchedFilesPerTask: 1_000_000,
  /** Fetcher processes on one agent. A fetch that waits for the cache does not count. */
  concurrentFetches: 16,
  /** Hosts and unused join tokens of a cluster; all are stored in one znode. */
  hosts: 1000,
  /** The lifetime of a join token, by the cluster's clock. */
  joinTokenMs: 60 * 60 * 1000,
  /** The first `invite` is slow, because it builds the package that the new host will install. */
  inviteDeadlineMs: 120_000,
  /** If that takes longer than this, the supervisor replies that the request must be repeated. */
  invitePackingWaitMs: 90_000,
  inspectLeaseMs: 10_000,
  /** Concurrent inspection leases of one process. All are scanned whenever one begins or ends. */
  inspectLeases: 512,
  /** Events that a coord, master or supervisor keeps. Each reply to `server.events` has all of them. */
  serverEvents: 100,
  /** An inspection request has only four short fields. */
  inspectRequestBytes: 4096,
  /** One published inspection event. Larger ones are sent without their values. */
  inspectEventBytes: 256 * 1024,
  /**
   * Queued inspection events. On overflow they are dropped, and a new snapshot of every actor is
   * sent.
   */
  inspectWaiting: 20_000,
} as const;
