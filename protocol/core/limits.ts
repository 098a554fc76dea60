/**
 * The bounds that users meet or that more than one file must agree on; what bounds a single file stands in it. Names
 * say the unit, where it is not a count.
 */
export const limits = {
  /** nats-server's `max_payload` in infra/nats.conf: no message may be larger. */
  natsPayloadBytes: 2 * 1024 * 1024,
  /** Values are cut well below the payload so that headers and framing always fit. */
  quorumMessageBytes: 1280 * 1024,
  /** A znode's data: more than fits into a frame of ZooKeeper's default jute.maxbuffer, which is the bound there. */
  znodeDataBytes: 1024 * 1024,
  /** As Linux bounds the paths of files: longer ones are mistakes, and paths stand in every message. */
  pathBytes: 4096,
  /** Each is looked at on every access. */
  aclEntries: 64,
  /** Of a multi over NATS, whose answer must fit a message. */
  multiOperations: 1000,
  /** Of a multi over TCP: more than fit into a frame of the default jute.maxbuffer, which is the bound there. */
  tcpMultiOperations: 60_000,
  /** Of any one operation: the largest data, with a path, an ACL and the identities of who asks. */
  multiBytes: 1152 * 1024,
  /** Operations gathered into one slot in one turn; a larger one has a slot to itself. */
  batchOperations: 4096,
  batchBytes: 640 * 1024,
  /** Slots proposed and not yet decided: bounds memory and what a new leader must re-propose. */
  slotsInFlight: 64,
  /** Operations that wait at a holder for a leader: beyond it requests are refused with TOO_MANY_REQUESTS. */
  operationsWaiting: 50_000,
  /** Bytes of them. */
  waitingBytes: 64 * 1024 * 1024,
  /** Writes of one session without an answer; also how many last replies the tree keeps for repeats. */
  sessionOutstanding: 1024,
  /** Bytes of those replies: only sessions with large multis reach it; the oldest replies are then forgotten first. */
  sessionReplyBytes: 2 * 1024 * 1024,
  /** Bytes of the replies of all sessions: above it the session that writes keeps only its last one. */
  replyBytes: 256 * 1024 * 1024,
  /** Sessions that the tree holds: beyond it openings are refused with TOO_MANY_REQUESTS. */
  sessions: 50_000,
  /** Openings and attachments of a session whose repeats the tree knows for what they are. */
  sessionBeginnings: 16,
  /** Requests of one session that wait in its client: beyond it they are refused with TOO_MANY_REQUESTS. */
  clientWaiting: 16_384,
  /** Data in them: what a client may hold for a quorum that does not answer. */
  clientWaitingBytes: 64 * 1024 * 1024,
  /** A shorter one would end sessions in an election; a longer one would keep dead clients' ephemeral znodes. */
  sessionTimeoutMinMs: 2_000,
  sessionTimeoutMaxMs: 60_000,
  sessionTimeoutDefaultMs: 10_000,
  /** Some 350 bytes each; ZooKeeper has no bound, and clients of large clusters have hundreds of thousands. */
  watchesPerSession: 500_000,
  /** Names of children in one answer: cut below the payload, with `more`. */
  childrenPerPage: 10_000,
  /** Znodes whose data one request asks for. */
  pathsPerGet: 1000,
  /** Reads or pings that one member answers late rather than never. */
  requestDeadlineMs: 10_000,
  taskRequestBytes: 64 * 1024,
  /** Of a task request with the environment and the files that it brings along: what the tree keeps of it fits a znode. */
  submissionBytes: 512 * 1024,
  filesPerTask: 256,
  /** Entries of `makes`: each may be a directory or a pattern. */
  promisesPerTask: 64,
  /** Files and directories that one task or element makes: one answer lists them. */
  madeFilesPerTask: 10_000,
  /** That one task gets of its dependencies: its agent has the list in memory. */
  inputFilesPerTask: 100_000,
  /** Of a file, in one answer over HTTP: so much is sent again after a loss. */
  filePieceBytes: 2 * 1024 * 1024,
  /** Fits a message also as JSON text, where a byte may take six. */
  filePieceOverNatsBytes: 256 * 1024,
  /** That one agent works on, each with a piece in memory. */
  fileRequestsAtOnce: 32,
  /** So long a grant for files holds, and one transfer may take. */
  fileGrantMs: 86_400_000,
  /** A call of a framework: it may launch many tasks at once. */
  frameworkCallBytes: 512 * 1024,
  /** A request over HTTP: such a call as indented JSON, or the reconciliation of some 30,000 tasks. */
  httpBodyBytes: 4 * 1024 * 1024,
  /** Of one process: two for each framework, and the operators' streams. One more displaces another (runtime/net/http/bounds.ts). */
  httpConnections: 4096,
  /** Of all requests that are on their way in. */
  httpArrivingBytes: 64 * 1024 * 1024,
  /** Of all answers and events that clients have not read: the `/state` of a large cluster has tens of megabytes. */
  httpUnreadBytes: 512 * 1024 * 1024,
  /** WebSockets of the page at one master. */
  pagesOpen: 256,
  /** Of one request of a page: a submission fits. */
  pageRequestBytes: 1024 * 1024,
  /** Of one page at a time. */
  pageRequestsUnderWay: 64,
  /** A page that lets so much wait is cut off, and connects again. */
  pageUnreadBytes: 8 * 1024 * 1024,
  launchesPerAccept: 1000,
  /** Of one LAUNCH_GROUP: each names all others, and the tree gets them in one write. */
  tasksPerGroup: 64,
  /** Of the base64 of one message between a framework and its executor. */
  executorMessageBytes: 256 * 1024,
  /** Of `data` and `labels` in a status of an executor: the tree keeps five statuses with the task. */
  statusDetailsBytes: 16 * 1024,
  /** All stand in one znode, also destroyed ones whose directory is still there. */
  volumesPerAgent: 128,
  /** What is reserved on one agent, also as volumes: it is one znode, and each has books of its own. */
  reservationsPerAgent: 128,
  reservationBytesPerAgent: 128 * 1024,
  volumesPerTask: 16,
  /** Frameworks that the tree knows, and those that were torn down: their ids never subscribe again. */
  frameworks: 1000,
  /** With those that were removed: each stands in the configuration of every NATS server. */
  users: 2000,
  groupsPerUser: 64,
  /** They lie in one znode. */
  grants: 2000,
  /** The oldest make room; the masters' logs have them too. */
  auditEntries: 20_000,
  /** Roles that operators have given settings. */
  roles: 1000,
  /** Of which the metrics tell, in one message: those that hold most. */
  rolesInMetrics: 300,
  /** Agents that operators drain, and those that are gone for good: their ids never register again. */
  agentsInMaintenance: 10_000,
  /** The schedule stands in one znode, with the machines that are down: some 5,000 machines. */
  maintenanceScheduleBytes: 256 * 1024,
  /** Event streams of Mesos' operator API, as there; the oldest is ended for one more. */
  operatorStreams: 1_000,
  /** Ended tasks that Mesos' endpoints show of each framework, as there; fewer where their labels are long. */
  completedTasks: 1_000,
  completedTaskCharacters: 2 * 1024 * 1024,
  /** Offers that one framework has not answered. */
  offersPerFramework: 10_000,
  /** Calls of one framework, a sixth of what a master can do; of those that name many tasks or requests each counts as one. */
  callsPerSecond: 5_000,
  /** Requests of one framework that wait for resources: each may be unlike all others, and is looked at by itself. */
  requestsPerFramework: 10_000,
  /** Requests of all that wait, tasks included: beyond it frameworks are refused new ones, and tasks are not. */
  requestsWaiting: 300_000,
  /** Ended tasks of one framework whose end it has not acknowledged: the tree keeps them, and it is told again. */
  endsPerFramework: 10_000,
  /** Questions of one framework about output that agents have not answered yet. */
  outputQuestionsPerFramework: 1000,
  /** Tasks that wait or run at one time: bounds the master's memory. */
  tasksLive: 200_000,
  dependenciesPerTask: 10_000,
  /** Attempts of one task that were lost with their machines and do not count: it may be what ends them. */
  lossesPerTask: 5,
  /** Of one job file; more of a kind are an array. */
  tasksPerJob: 10_000,
  /** Named in one `wait`: the answer tells of each. */
  tasksPerWait: 1000,
  /** Unanswered at one time: well below `operationsWaiting`, so that they keep no other request out. */
  waits: 10_000,
  /** Each is looked at four times a second, and holds a whole submission. */
  schedules: 1000,
  /** Tasks that one request runs again: all are submitted in one turn. */
  retriesPerRequest: 5_000,
  /** Elements of one array: each costs a task when it runs. */
  arrayElements: 1_000_000,
  /** Of a request with the values of an array: it must fit a znode. */
  arrayRequestBytes: 800 * 1024,
  /** Of all secrets of one task, as JSON: they are variables, and travel with each launch. */
  secretsBytes: 64 * 1024,
  /** Different sets of secrets, and their sealed size: every master has all in memory, and names all in one message. */
  secretSets: 10_000,
  secretSetsBytes: 32 * 1024 * 1024,
  /** One joined machine runs one agent; a new data directory makes another, while the former is still waited for. */
  agentsPerMachine: 16,
  /** What the agent of a joined machine says of itself, as JSON: it is repeated in every offer and list of agents. */
  agentInfoBytes: 16 * 1024,
  /** Of a task as the tree keeps it, with sealed files and variables: it is written together with its first state. */
  keptTaskBytes: 960 * 1024,
  /** How often `{}` stands in one request: each is filled in for each element. */
  placesOfValue: 1000,
  /** Of `env` of an array or a gang, which is copied for hundreds of elements or parts in one turn. */
  copiedVariables: 500,
  /** Arrays that one array waits for element by element: each of its elements has so many dependencies. */
  arraysFollowed: 100,
  /** Of the launches of a gang, which go out in one turn, each with all files and variables. */
  gangBytes: 32 * 1024 * 1024,
  /** Parts of one task that run at the same time: its znode lists them all, and each is told of all hosts. */
  partsPerTask: 256,
  /** Attempts that one agent knows: its registration lists them all, in one message, with the longest ids there are. */
  attemptsPerAgent: 2000,
  /** Resources above these are taken for a mistake in units. */
  cpusMax: 1_000_000,
  memMiBMax: 1_000_000_000,
  /** Linux' own default of fs.nr_open. */
  openFilesMax: 1_048_576,
  listPage: 500,
  /** Of the drawing of agents in `cluster.overview`. */
  overviewColumns: 120,
  /** In one `role.apply`. */
  rolesPerChange: 64,
  /** Of a search: enough to name a page of tasks by their ids. */
  searchCharacters: 48_000,
  /** Each is tested against every task. */
  searchWords: 16,
  /** In one list at a time. */
  openArrays: 50,
  /** Searches take turns, and each may go through half a million tasks. */
  searchesUnderWay: 64,
  /** Lists that the leader keeps for those who scroll, and the lines of all of them: some 30 MB. */
  searchLists: 200,
  searchListLines: 2_000_000,
  /** As many as fit a request. */
  numbersPerList: 5000,
  /** History entries kept in a task's znode. */
  taskHistory: 32,
  outputChunkBytes: 64 * 1024,
  /** Of each output in the answer to `mz.task.exec`: both fit a message, whatever JSON makes of them. */
  execOutputBytes: 64 * 1024,
  /** Commands of `exec` at one time; each may keep three windows of bytes. */
  execsPerAgent: 128,
  /** Tasks that have ended and that an agent still shows over HTTP; as many ends of nested containers are kept. */
  completedPerAgent: 500,
  /** Clients that read or write containers, or download files, at one agent; each may keep a window of bytes. */
  streamsPerAgent: 512,
  /** Directories that are being listed and pieces that are being read for Mesos' endpoints of one agent. */
  sandboxReadsAtOnce: 128,
  /** Of a directory that is listed by Mesos' endpoints, which have no pages. */
  directoryEntriesListed: 20_000,
  /** Of one whose answer is waited for, where it names no time. */
  execSeconds: 30,
  followLeaseMs: 10_000,
  /** Of messages and lists in a call to Mesos' API: the schema needs 20, the rest is for containers in containers. */
  mesosNesting: 64,
  /** In one such call: each costs time and memory, however short it is. A RECONCILE of 25,000 tasks fits. */
  mesosValues: 128_000,
  /** Characters of a bad input that its refusal repeats, and missing fields after which it looks for no more. */
  mesosExcerptLength: 1024,
  mesosMissingNamed: 100,
  /** Of events that a client over HTTP has not read, beside the largest: beyond it he is cut off. */
  mesosUnreadBytes: 8 * 1024 * 1024,
  /** Each may be a descriptor of the agent, or a znode in its memory. */
  urisPerTask: 64,
  /** Out of all archives of one task: a disk has only so many inodes. */
  fetchedFilesPerTask: 1_000_000,
  /** On one agent; each is a process. Who waits for the cache is none. */
  fetchesAtOnce: 16,
  /** Of a cluster, and open invitations: all of them are one znode. */
  machines: 1000,
  /** So long an invitation holds, by the cluster's clock. */
  invitationMs: 60 * 60 * 1000,
  /** The first invitation packs what the other machine will install. */
  inviteDeadlineMs: 120_000,
  inspectLeaseMs: 10_000,
  /** Leases that one process holds at a time: each is looked at when another begins or ends. */
  inspectLeases: 512,
  /** A request has four short fields. */
  inspectRequestBytes: 4096,
  /** Of one published inspection event: values are left out above it. */
  inspectEventBytes: 256 * 1024,
  /** Events that wait to be published: beyond it they are lost, and every actor is begun again. */
  inspectWaiting: 20_000,
} as const;
