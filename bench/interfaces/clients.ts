/** The interfaces through which a case reaches its cluster, and the cost of each one's client. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'puppeteer-core';
import { type Client, connect } from '#cli/client.ts';
import {
  type CoordSession,
  connectNats,
  createRecipes,
  openSession,
  type Recipes,
} from '#runtime/framework.ts';
import { requestJson } from '#tests/cluster/harness.ts';
import { ensurePythonModule } from '#tests/support/python.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { collectGarbage } from '../load/cpu-time.ts';
import type { MeasuredCluster } from '../scale/measured-cluster.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import type { Inputs } from './inputs.ts';
import { readPeakMib, readTreeCpuMs, resetPeaks } from './meter.ts';

const TIMEOUT_MS = 600_000;

export interface ClientCost {
  readonly cpuMs: number;
  readonly peakMib: number;
}

export interface Libraries {
  /** Sends JSON to `mz.ENDPOINT` with a plain NATS client. Rejects if the reply is an error. */
  ask(endpoint: string, request: object): Promise<Record<string, unknown>>;
  readonly url: string;
  readonly directory: string;
  readonly client: Client;
  readonly session: CoordSession;
  readonly recipes: Recipes;
}

export interface ClientsOptions {
  readonly installation: string;
  readonly cluster: MeasuredCluster;
  readonly inputs: Inputs;
  readonly getBrowser: () => Promise<Browser>;
}

export class Clients {
  readonly inputs: Inputs;
  /** The working directory of the scripts. */
  readonly directory: string;
  private readonly options: ClientsOptions;

  constructor(options: ClientsOptions) {
    this.options = options;
    this.inputs = options.inputs;
    this.directory = options.cluster.release.directory;
  }

  /**
   * Runs bash, with the number of items in `$n` and `input` in the file `input.json`. The script's
   * `rows` fails unless it reads a matching line for each item.
   */
  async shell(script: string, input: unknown = null): Promise<ClientCost> {
    const { installation, cluster, inputs } = this.options;
    const peak = join(this.directory, 'peak');
    writeFileSync(join(this.directory, 'input.json'), JSON.stringify(input));
    const prelude = 'cd "$0"; rows() { test "$(grep -c -- "$1")" -ge $n; }';
    const bash = ['bash', '-euo', 'pipefail', '-c', `${prelude}; ${script}`, this.directory];
    const { cpuMs } = await runProgram(['/usr/bin/time', '-qf', '%M', '-o', peak, ...bash], {
      PATH: `${installation}/cli:${installation}/cli/slurm/bin:${process.env.PATH}`,
      PYTHONPATH: join(installation, 'integrations/python'),
      PYTHONPYCACHEPREFIX: join(installation, 'node_modules/.cache/python-bytecode'),
      XDG_CONFIG_HOME: this.directory,
      MESOZOO_NATS: cluster.release.natsUrl,
      n: String(inputs.names.length),
    });
    return { cpuMs, peakMib: Number(readFileSync(peak, 'utf8')) / 1024 };
  }

  /** Runs Python with a `client`, the number of items in `n`, and `input` in `inputs`. */
  async python(script: string, input?: unknown): Promise<ClientCost> {
    const prelude = [
      'import json, os, mesozoo',
      'client, n, inputs = mesozoo.Client(), int(os.environ["n"]), json.load(open("input.json"))',
    ];
    return this.runPython([...prelude, script].join('\n'), input);
  }

  async runPython(program: string, input?: unknown): Promise<ClientCost> {
    writeFileSync(join(this.directory, 'case.py'), program);
    return this.shell(`${await ensurePythonModule()}/python case.py`, input);
  }

  /** Calls `run` in this process, which stands for an application that is connected already. */
  async call(run: (libraries: Libraries) => Promise<unknown>): Promise<ClientCost> {
    const { cluster } = this.options;
    const ask: Libraries['ask'] = async (endpoint, request) => {
      const reply = await requestJson(cluster.client, `mz.${endpoint}`, request, TIMEOUT_MS);
      if (reply.error) throw new Error(`${endpoint}: ${JSON.stringify(reply.error)}`);
      return reply;
    };
    const url = cluster.release.natsUrl.replace(
      '//',
      `//client:${cluster.data.loadSecrets().client}@`,
    );
    const client = await connect({ nats: url });
    const { ports, close } = await connectNats({ nats: url });
    const session = await openSession(ports, { cluster: 'mz', timeoutMs: 30_000, reopen: false });
    try {
      collectGarbage();
      resetPeaks([process.pid]);
      const before = process.cpuUsage();
      const recipes = createRecipes(ports, session);
      await run({ ask, url, directory: this.directory, client, session, recipes });
      const { user, system } = process.cpuUsage(before);
      return { cpuMs: (user + system) / 1000, peakMib: readPeakMib([process.pid]) };
    } finally {
      await session.close();
      await Promise.all([close(), client.close()]);
    }
  }

  /** Opens a view of the web UI with an empty cache, and waits until it shows a text. */
  async browse(route: string, text: RegExp): Promise<ClientCost> {
    const { stdout } = await this.options.cluster.release.command('ui');
    const [url] = /http\S+/.exec(stdout)!;
    return this.open(async (page) => {
      await page.goto(url);
      await page.waitForSelector('main', { timeout: TIMEOUT_MS });
      await page.evaluate(`location.hash = ${JSON.stringify(`#/${route}`)}`);
      const isShown = `${text}.test(document.querySelector('main').innerText)`;
      await page.waitForFunction(isShown, { polling: 100, timeout: 60_000 });
    });
  }

  async open(use: (page: Page) => Promise<unknown>): Promise<ClientCost> {
    const browser = await this.options.getBrowser();
    const pid = browser.process()!.pid!;
    resetPeaks(withDescendants([pid]));
    const beforeMs = readTreeCpuMs(pid);
    const context = await browser.createBrowserContext();
    try {
      await use(await context.newPage());
      return { cpuMs: readTreeCpuMs(pid) - beforeMs, peakMib: readPeakMib(withDescendants([pid])) };
    } finally {
      await context.close();
    }
  }
}

const startNode = (clients: Clients) => clients.shell(`${process.execPath} -e 0`);

/**
 * For each interface, the start of its runtime, which is a part of the floor. A library's caller has
 * started already; there it stands for the servers' fixed costs, such as compiling a first request.
 */
export const starts = {
  command: startNode,
  slurm: startNode,
  nats: startNode,
  javascript: startNode,
  python: (clients: Clients) => clients.runPython('import nats'),
  web: (clients: Clients) => clients.open((page) => page.goto('data:text/html,empty')),
} as const;
export type Interface = keyof typeof starts;
