/** Runs customer.cjs, and checks what became of its orders. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ISSUING_ROOT } from '../acme.ts';
import type { LabHost } from '../host.ts';
import type { Lab } from '../lab.ts';

interface Order {
  readonly id: string;
  readonly startMs: number;
  readonly endMs: number;
  /** The status code, or the error. */
  readonly outcome: string;
}

interface Outage {
  readonly name: string;
  readonly startMs: number;
  readonly endMs: number;
}

const LOAD_TIMEOUT_MS = 3_600_000;

const isAcknowledged = ({ outcome }: Order) => outcome === '201';
const overlaps = (order: Order, outage: Outage) =>
  order.startMs <= outage.endMs && order.endMs >= outage.startMs;
const formatSeconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;

export class Customer {
  private readonly lab: Lab;
  private readonly host: LabHost;
  private readonly outages: Outage[] = [];
  private readonly load: Promise<unknown>;

  /** Starts ordering from `host`. */
  constructor(lab: Lab, host: LabHost, ingressHosts: readonly LabHost[]) {
    this.lab = lab;
    this.host = host;
    copyFileSync(join(import.meta.dirname, 'customer.cjs'), join(lab.outside, 'customer.cjs'));
    const addresses = ingressHosts.map(({ address }) => address).join(' ');
    const command = `NODE_EXTRA_CA_CERTS=${ISSUING_ROOT} node /mnt/customer.cjs ${addresses}`;
    this.load = host.run(command, 'root', LOAD_TIMEOUT_MS);
  }

  /** Requests may fail only while such an `action` runs. */
  async allowOutage(name: string, action: () => Promise<unknown>): Promise<void> {
    const startMs = Date.now();
    await action();
    this.outages.push({ name, startMs, endMs: Date.now() });
  }

  /** Returns the ids of the orders that have been acknowledged so far. */
  listAcknowledged(): string[] {
    return this.readOrders()
      .filter(isAcknowledged)
      .map(({ id }) => id);
  }

  /** Ends the load, and checks the outcomes against the shop's orders. Returns a report. */
  async finish(): Promise<string> {
    writeFileSync(join(this.lab.outside, 'stop-ordering'), '');
    expect(await this.load).toMatchObject({ code: 0 });
    const orders = this.readOrders();
    const failed = orders.filter((order) => !isAcknowledged(order));
    expect(failed.filter((order) => !this.outages.some((one) => overlaps(order, one)))).toEqual([]);

    const acknowledged = this.listAcknowledged();
    const listUnshipped = async () => {
      const command = `curl -fsS --cacert ${ISSUING_ROOT} https://shop.example.org/orders`;
      const isShipped: Record<string, boolean> = JSON.parse(await this.host.runOk(command));
      return acknowledged.filter((id) => !isShipped[id]);
    };
    await expect.poll(listUnshipped, { timeout: 60_000, interval: 1000 }).toEqual([]);
    const summary = `${acknowledged.length} of ${orders.length} orders were acknowledged, and none is lost`;
    return [summary, ...this.outages.map((outage) => describeOutage(outage, orders))].join('\n');
  }

  private readOrders(): Order[] {
    const lines = readFileSync(join(this.lab.outside, 'orders.jsonl'), 'utf8').split('\n');
    return lines.slice(0, -1).map((line) => JSON.parse(line));
  }
}

function describeOutage(outage: Outage, all: readonly Order[]): string {
  const orders = all.filter((order) => overlaps(order, outage));
  const longestMs = Math.max(...orders.map(({ startMs, endMs }) => endMs - startMs));
  const failedAtMs = orders.filter((one) => !isAcknowledged(one)).map(({ startMs }) => startMs);
  const spanMs = failedAtMs.length && Math.max(...failedAtMs) - Math.min(...failedAtMs);
  return `${outage.name} took ${formatSeconds(outage.endMs - outage.startMs)}: ${failedAtMs.length} of ${orders.length} requests failed, within ${formatSeconds(spanMs)}, and the slowest took ${formatSeconds(longestMs)}`;
}
