/** Runs examples/stack/, unchanged, on the hosts of a soak run, and reads what became of its orders. */
import { chmodSync, cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Host, Network } from '../hosts/network.ts';
import { copyPrograms, EXAMPLE } from '../services/stack/example.ts';
import type { Shipments } from './checks.ts';

/** The programs of the services that have a volume. */
export const STORES = ['postgres', 'redis-server'];
const ACCOUNT = 'nobody';
const PASSWORD = 'the-password-of-a-soak-run';
const DB_PORT = 8711;
/** The shop only sets a flag, which would hide a second shipment. */
const COUNT_SHIPMENTS = `
  alter table orders add shipments integer not null default 0;
  create function count_shipment() returns trigger language plpgsql
    as 'begin new.shipments = old.shipments + 1; return new; end';
  create trigger count_shipment before update on orders
    for each row when (new.shipped) execute function count_shipment()`;
/** Runs the statement on stdin, and prints the first value of its result. */
const QUERY = `import psycopg2, sys
with psycopg2.connect("postgresql://shop:${PASSWORD}@127.0.0.1:${DB_PORT}/postgres") as connection:
    cursor = connection.cursor()
    cursor.execute(sys.stdin.read())
    if cursor.description: print(cursor.fetchone()[0])`;

export class Stack {
  private readonly network: Network;
  private readonly directory: string;
  private release = 0;

  constructor(network: Network) {
    this.network = network;
    this.directory = join(network.directory, 'stack');
  }

  async deploy(host: Host): Promise<void> {
    const programs = join(this.network.directory, 'programs');
    chmodSync(this.network.directory, 0o711);
    mkdirSync(programs);
    cpSync(EXAMPLE, this.directory, { recursive: true });
    const variables = { ACCOUNT, PASSWORD, DB_PORT, ...(await copyPrograms(programs)) };
    const lines = Object.entries(variables).map(([name, value]) => `${name}=${value}\n`);
    writeFileSync(join(this.directory, '.env'), lines.join(''));
    // Python can then keep its bytecode, and does not compile the packages at every start.
    await host.runOk(`chown -R ${ACCOUNT} ${variables.PACKAGES}`);
    await this.applyNextRelease(host);
    await this.query(host, COUNT_SHIPMENTS);
  }

  /** Runs the migration, and replaces the web application and the worker. Returns the release. */
  async applyNextRelease(host: Host): Promise<number> {
    await host.runOk(
      `cd ${this.directory} && mesozoo service apply stack.yaml --env-file .env --var RELEASE=${++this.release}`,
    );
    return this.release;
  }

  async readShipments(host: Host): Promise<Shipments> {
    const statement = "select coalesce(json_object_agg(id, shipments), '{}')::text from orders";
    return JSON.parse(await this.query(host, statement));
  }

  /** Runs SQL through the host's proxy. Returns the first value of the result, if there is one. */
  query(host: Host, statement: string): Promise<string> {
    return host.runOk(
      `. ${this.directory}/.env; PYTHONPATH=$PACKAGES python3 -c '${QUERY}' <<'END'\n${statement}\nEND`,
    );
  }
}

/** Returns `HOST/PROGRAM` and the pid of each store that runs on the host. */
export async function listStorePids(host: Host): Promise<[string, number][]> {
  const pids: [string, number][] = [];
  for (const program of STORES) {
    const { code, out } = await host.run(`pgrep --oldest --exact ${program}`);
    if (code === 0) pids.push([`${host.name}/${program}`, Number(out)]);
  }
  return pids;
}
