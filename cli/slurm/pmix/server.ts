/**
 * The PMIx server of one step on one node, in the process that server-process.ts starts. libpmix
 * serves the local ranks, and calls back for what concerns other nodes or the whole step.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { promisify } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  type Callbacks,
  type Info,
  type Library,
  loadLibrary,
  type Pointer,
  statuses,
  WILDCARD_RANK,
} from './library.ts';
import {
  type PmixHandler,
  type PmixMessage,
  type PmixMessages,
  SERVER_NAMESPACE,
  toPmixHostname,
} from './messages.ts';
import { getServerDirectory, readMessages, SERVER_DESCRIPTOR } from './server-process.ts';

/** Resolves when the parent has closed the socket or died, and the step's files are removed. */
export async function servePmix(parent: string): Promise<number> {
  const socket = new Socket({ fd: SERVER_DESCRIPTOR });
  const send: PmixHandler = (message) => void socket.write(`${JSON.stringify(message)}\n`);
  const directory = getServerDirectory(parent, process.pid);
  /** Undefined until `serve` arrives, and for good if libpmix cannot be loaded or started. */
  let server: PmixServer | undefined;
  readMessages(socket, (message) => {
    try {
      if (message.type === 'serve') server = new PmixServer(message, directory, send);
      else server?.receive(message);
    } catch (error) {
      send({ type: 'closed', reason: (error as Error).message });
      socket.destroySoon();
    }
  });
  await new Promise((resolve) => socket.on('close', resolve));
  await server?.stop();
  rmSync(directory, { recursive: true, force: true });
  return 0;
}

class PmixServer {
  private readonly library: Library = loadLibrary(process.env);
  private readonly step: PmixMessages['serve'];
  private readonly send: PmixHandler;
  /** By id: what to do with the data of a reply, from srun or from the library. */
  private readonly pending = new Map<number, (data: Buffer | undefined) => void>();
  private readonly onData: unknown;
  private lastId = 0;

  /** Throws UNAVAILABLE. */
  constructor(step: PmixMessages['serve'], directory: string, send: PmixHandler) {
    this.step = step;
    this.send = send;
    const { library } = this;
    this.onData = library.registerDataHandler((status, data, length, id) =>
      this.settle(
        Number(id),
        status === statuses.success ? library.readBytes(data, length) : undefined,
      ),
    );
    mkdirSync(directory, { mode: 0o700 });
    const settings = library.buildInfos([
      ['pmix.srv.nspace', 'string', SERVER_NAMESPACE],
      ['pmix.srv.rank', 'rank', 0],
      ['pmix.hname', 'string', toPmixHostname(step.nodes[step.leader]!)],
      ['pmix.srvr.tmpdir', 'string', directory],
      ['pmix.sys.tmpdir', 'string', directory],
      // Open MPI 5 sends its error messages to the server, and only a gateway prints them.
      ['pmix.srv.gway', 'bool', true],
      ['pmix.iof.local', 'bool', true],
    ]);
    this.check('init', library.init(library.buildModule(this.buildCallbacks()), ...settings));
    this.register(directory);
    send({ type: 'listening', port: this.findPort() });
  }

  receive(message: PmixMessage): void {
    if (message.type === 'reply') {
      const { id, dataBase64 } = message;
      this.settle(id, dataBase64 === undefined ? undefined : Buffer.from(dataBase64, 'base64'));
    } else if (message.type === 'fetch') {
      const { id, leader, rank } = message;
      const own = this.expect((data) =>
        this.send({ type: 'reply', id, leader, dataBase64: data?.toString('base64') }),
      );
      const proc = this.library.buildProc(this.step.name, rank);
      if (this.library.requestData(proc, this.onData, BigInt(own)) !== statuses.success)
        this.settle(own, undefined);
    }
  }

  /** On another thread, because the library's thread may be waiting for a callback to run on this one. */
  stop(): Promise<unknown> {
    return promisify(this.library.finalize.async)();
  }

  /** Without a callback, these calls block. That is safe only before the first client connects. */
  private register(directory: string): void {
    const { library, step } = this;
    const { name, nodes, leader } = step;
    const byNode = Map.groupBy(nodes.keys(), (rank) => nodes[rank]!);
    const local = byNode.get(nodes[leader]!)!;
    const sizes = ['univ', 'job', 'max'].map(
      (each): Info => [`pmix.${each}.size`, 'uint32', nodes.length],
    );
    const job = library.buildInfos([
      ...sizes,
      ['pmix.jobid', 'string', name],
      ['pmix.appnum', 'uint32', 0],
      ['pmix.nmap', 'string', [...byNode.keys()].map(toPmixHostname).join()],
      ['pmix.pmap', 'string', [...byNode.values()].map((ranks) => ranks.join()).join(';')],
      ['pmix.local.size', 'uint32', local.length],
      ['pmix.lpeers', 'string', local.join()],
      ['pmix.lldr', 'rank', leader],
      ['pmix.tmpdir', 'string', directory],
      ['pmix.nsdir', 'string', directory],
      // Otherwise the first rank that ends would remove the directory.
      ['pmix.tdir.rmclean', 'bool', true],
    ]);
    this.check(
      'register_nspace',
      library.registerNamespace(name, local.length, ...job, null, null),
    );
    const account = [process.geteuid!(), process.getegid!()];
    for (const rank of local) {
      const proc = library.buildProc(name, rank);
      this.check('register_client', library.registerClient(proc, ...account, null, null, null));
    }
  }

  private findPort(): number {
    const { library, step } = this;
    const variables: [Pointer] = [null];
    const proc = library.buildProc(step.name, step.leader);
    this.check('setup_fork', library.setupFork(proc, variables));
    const text = library.readStrings(variables[0]).join('\n');
    const port = /^PMIX_SERVER_URI\d+=.*;tcp4:\/\/127\.0\.0\.1:(\d+)$/m.exec(text)?.[1];
    if (port !== undefined) return Number(port);
    throw new MesozooError(
      'UNAVAILABLE',
      'libpmix does not listen on 127.0.0.1: check PMIX_MCA_ptl*',
    );
  }

  private buildCallbacks(): Callbacks {
    const { library, send, step } = this;
    const expectData = (done: Pointer, context: Pointer) =>
      this.expect((data) => library.completeWithData(done, context, data));
    const isInStep = ({ namespace, rank }: ReturnType<Library['readProc']>) =>
      namespace === step.name && (rank < step.nodes.length || rank === WILDCARD_RANK);
    return {
      finalized: (proc: Pointer, _: Pointer, done: Pointer, context: Pointer) => {
        const id = this.expect(() => library.complete(done, context));
        send({ type: 'finalize', id, rank: library.readProc(proc).rank });
        return statuses.success;
      },
      // The caller gets no answer: srun kills it with the others.
      abort: (proc: Pointer, _: Pointer, code: number) => {
        send({ type: 'abort', rank: library.readProc(proc).rank, code });
        return statuses.success;
      },
      fence: (
        ...parameters: [Pointer, number, Pointer, number, Pointer, number, Pointer, Pointer]
      ) => {
        const [procs, count, , , data, length, done, context] = parameters;
        const members = Array.from({ length: count }, (_, index) => library.readProc(procs, index));
        if (!members.every(isInStep)) return statuses.notFound;
        const ranks = members.map(({ rank }) => rank);
        send({
          type: 'fence',
          id: expectData(done, context),
          ranks: count === 0 || ranks.includes(WILDCARD_RANK) ? undefined : ranks,
          dataBase64: library.readBytes(data, length).toString('base64'),
        });
        return statuses.success;
      },
      fetch: (proc: Pointer, _: Pointer, __: number, done: Pointer, context: Pointer) => {
        const target = library.readProc(proc);
        if (!isInStep(target) || target.rank === WILDCARD_RANK) return statuses.notFound;
        send({
          type: 'fetch',
          id: expectData(done, context),
          leader: step.leader,
          rank: target.rank,
        });
        return statuses.success;
      },
      // Only if this callback exists does the library remove the shared memory of a killed rank.
      jobControl: () => statuses.notSupported,
    };
  }

  private expect(onReply: (data: Buffer | undefined) => void): number {
    this.pending.set(++this.lastId, onReply);
    return this.lastId;
  }

  private settle(id: number, data: Buffer | undefined): void {
    this.pending.get(id)?.(data);
    this.pending.delete(id);
  }

  private check(call: string, status: number): void {
    if (status === statuses.success || status === statuses.succeeded) return;
    throw new MesozooError(
      'UNAVAILABLE',
      `PMIx_server_${call} failed with ${this.library.describe(status)}: start the program with mpirun inside a job`,
    );
  }
}
