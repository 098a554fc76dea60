/**
 * The PMI-1 and PMI-2 server of one step: a key-value store and a barrier, through which MPI ranks
 * exchange their addresses. It also decides which exits fail the step, for PMIx too. It does no I/O;
 * srun carries the bytes.
 */
import {
  decodeRequest,
  encodeReply,
  type Fields,
  formatProcessMapping,
  MESSAGE_BYTES_MAX,
  type Request,
} from './codec.ts';

const VALUE_BYTES_MAX = 1024;
/** Exit code 1, as a wait status. */
export const FAILED_STATUS = 1 << 8;

export interface PmiFailure {
  readonly rank: number;
  /** The result of the whole step, as from wait(2). Never 0, unless MPI_Abort was called with 0. */
  readonly status: number;
  /** Continues the words "task N". */
  readonly reason: string;
}

export interface PmiOptions {
  /** Unique among the steps on a host: libraries name their shared memory after it. */
  readonly name: string;
  /** The node name of each rank. */
  readonly nodes: readonly string[];
  send(rank: number, text: string): void;
  /** Called at most once. The caller must end all ranks. */
  onFailure(failure: PmiFailure): void;
}

export class PmiServer {
  failure: PmiFailure | undefined;
  private readonly options: PmiOptions;
  private readonly values = new Map<string, string>();
  /** The keys of these two begin with the node's name. */
  private readonly nodeValues = new Map<string, string>();
  private readonly nodeReaders = new Map<string, (() => void)[]>();
  /** By rank: the incomplete request. */
  private readonly unread: string[] = [];
  /** The ranks between `init` and `finalize`. */
  private readonly initialized = new Set<number>();
  /** By rank: the number of its `init`s. A script may run several MPI programs in turn. */
  private readonly starts: number[];
  private startsMax = 0;
  /** The pending reply of each rank in the barrier. */
  private readonly barrier = new Map<number, () => void>();
  /** By rank. */
  private readonly aborts = new Map<number, PmiFailure>();
  /** The first rank that has ended. No barrier can complete after that. */
  private firstExit: PmiFailure | undefined;

  constructor(options: PmiOptions) {
    this.options = options;
    this.starts = options.nodes.map(() => 0);
    const mapping = formatProcessMapping(options.nodes);
    // Without the mapping, the ranks compare their hostnames.
    if (mapping.length < VALUE_BYTES_MAX) this.values.set('PMI_process_mapping', mapping);
    this.values.set('universeSize', String(options.nodes.length));
  }

  receive(rank: number, text: string): void {
    let unread = (this.unread[rank] ?? '') + text;
    while (this.failure === undefined) {
      const request = decodeRequest(unread);
      if ((request?.bytes ?? unread.length) > MESSAGE_BYTES_MAX)
        this.refuse(rank, `a request of more than ${MESSAGE_BYTES_MAX} bytes`);
      else if (request === undefined) {
        this.unread[rank] = unread;
        return;
      } else {
        unread = unread.slice(request.bytes);
        if (request.version === 1) this.handleVersion1(rank, request);
        else this.handleVersion2(rank, request);
      }
    }
  }

  /** `status` is as from wait(2). In a step that does not use PMI, an exit affects no other task. */
  recordExit(rank: number, status: number): void {
    const missing = this.initialized.has(rank) ? 'MPI_Finalize' : 'MPI_Init';
    const exit = { rank, status: status || FAILED_STATUS, reason: `ended before ${missing}` };
    this.firstExit ??= exit;
    // The step fails if the other ranks could wait forever for this one: they are in an MPI program
    // that it never started, it has left one without MPI_Finalize, or they are in a barrier.
    const isAwaited = this.initialized.size > 0 && this.starts[rank]! < this.startsMax;
    if (isAwaited || this.initialized.has(rank) || this.barrier.size > 0)
      this.fail(this.aborts.get(rank) ?? exit);
  }

  /** Fails the step if the rank would wait for one that has ended. */
  initialize(rank: number): void {
    const { starts, firstExit } = this;
    if (!this.initialized.has(rank)) starts[rank]! += 1;
    this.initialized.add(rank);
    this.startsMax = Math.max(this.startsMax, starts[rank]!);
    if (firstExit && starts[firstExit.rank]! < starts[rank]!) this.fail(firstExit);
  }

  finalize(rank: number): void {
    this.initialized.delete(rank);
  }

  /** Returns the failure that the abort causes. It also counts if the rank exits first. */
  recordAbort(rank: number, code: number): PmiFailure {
    // An exit code has eight bits, and 256 must not become a success.
    const status = code === 0 ? 0 : (code & 0xff || 1) << 8;
    const failure = { rank, status, reason: `called MPI_Abort with code ${code}` };
    this.aborts.set(rank, failure);
    return failure;
  }

  /** Only the first failure counts. */
  fail(failure: PmiFailure): void {
    if (this.failure !== undefined) return;
    this.failure = failure;
    this.options.onFailure(failure);
  }

  private handleVersion1(rank: number, { fields }: Request): void {
    const { name, nodes, send } = this.options;
    const { cmd = fields.mcmd, key = '', value = '' } = fields;
    const reply = (cmd: string, more?: Fields) =>
      send(rank, encodeReply(1, { cmd, rc: 0, ...more }));
    switch (cmd) {
      case 'init': {
        this.initialize(rank);
        const [major, minor] = fields.pmi_version === '2' ? [2, 0] : [1, 1];
        if (this.failure === undefined)
          reply('response_to_init', { pmi_version: major, pmi_subversion: minor });
        break;
      }
      case 'get_maxes':
        reply('maxes', { kvsname_max: 256, keylen_max: 64, vallen_max: VALUE_BYTES_MAX });
        break;
      case 'get_appnum':
        reply('appnum', { appnum: 0 });
        break;
      case 'get_universe_size':
        reply('universe_size', { size: nodes.length });
        break;
      case 'get_my_kvsname':
        reply('my_kvsname', { kvsname: name });
        break;
      case 'put':
        this.values.set(key, value);
        reply('put_result');
        break;
      case 'get':
        reply('get_result', this.values.has(key) ? { value: this.values.get(key) } : { rc: 1 });
        break;
      case 'barrier_in':
        this.enterBarrier(rank, () => reply('barrier_out'));
        break;
      case 'finalize':
        this.finalize(rank);
        reply('finalize_ack');
        break;
      case 'abort':
        this.fail(this.recordAbort(rank, Number(fields.exitcode)));
        break;
      default:
        this.refuse(rank, `the command ${JSON.stringify(cmd ?? '')}`);
    }
  }

  private handleVersion2(rank: number, { fields }: Request): void {
    const { name, nodes, send } = this.options;
    const { cmd = '', thrid, key = '', value = '' } = fields;
    const nodeKey = `${nodes[rank]} ${key}`;
    const reply = (more?: Fields) =>
      send(rank, encodeReply(2, { cmd: `${cmd}-response`, thrid, rc: 0, ...more }));
    const replyWith = (value?: string) =>
      reply({ found: value === undefined ? 'FALSE' : 'TRUE', value });
    switch (cmd) {
      case 'fullinit':
        reply({ 'pmi-version': 2, 'pmi-subversion': 0, rank, size: nodes.length, appnum: 0 });
        break;
      case 'job-getid':
        reply({ jobid: name });
        break;
      case 'kvs-put':
        this.values.set(key, value);
        reply();
        break;
      case 'kvs-get':
      case 'info-getjobattr':
        replyWith(this.values.get(key));
        break;
      case 'kvs-fence':
        this.enterBarrier(rank, reply);
        break;
      case 'info-putnodeattr':
        this.nodeValues.set(nodeKey, value);
        for (const read of this.nodeReaders.get(nodeKey)?.splice(0) ?? []) read();
        reply();
        break;
      case 'info-getnodeattr': {
        const read = () => replyWith(this.nodeValues.get(nodeKey));
        if (fields.wait !== 'TRUE' || this.nodeValues.has(nodeKey)) read();
        else this.nodeReaders.set(nodeKey, [...(this.nodeReaders.get(nodeKey) ?? []), read]);
        break;
      }
      case 'finalize':
        this.finalize(rank);
        reply();
        break;
      case 'abort':
        // PMI-2 carries no exit code.
        this.fail({
          rank,
          status: FAILED_STATUS,
          reason: `aborted: ${fields.msg ?? 'no message'}`,
        });
        break;
      default:
        this.refuse(rank, `the command ${JSON.stringify(cmd)}`);
    }
  }

  private enterBarrier(rank: number, reply: () => void): void {
    this.barrier.set(rank, reply);
    if (this.firstExit) this.fail(this.firstExit);
    else if (this.barrier.size === this.options.nodes.length) {
      for (const release of this.barrier.values()) release();
      this.barrier.clear();
    }
  }

  private refuse(rank: number, request: string): void {
    const reason = `sent ${request} to PMI_FD, which is not supported (use mpirun inside a job, or --mpi=none)`;
    this.fail({ rank, status: FAILED_STATUS, reason });
  }
}
