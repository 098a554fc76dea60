/** A client of examples/stack/ that keeps placing orders, and checks later that none is lost. */
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { placeOrder } from './example.ts';

export const PATIENT = { timeout: 300_000, interval: 500 };
const ORDER_INTERVAL_MS = 400;

export class Customer {
  /** The orders that got no success, with the reason. They may or may not exist. */
  readonly failures: string[] = [];
  private readonly url: string;
  private readonly acknowledged: string[] = [];
  private count = 0;
  private isOrdering = true;
  private readonly ordering: Promise<void>;

  constructor(port: number) {
    this.url = `http://127.0.0.1:${port}`;
    this.ordering = this.keepOrdering();
    onTestFinished(() => this.stop());
  }

  async get<Body>(path: string): Promise<Body> {
    return (await fetch(`${this.url}${path}`)).json() as Body;
  }

  /** Places an order whose job takes `seconds`. Resolves with whether it was acknowledged. */
  async order(seconds: number): Promise<boolean> {
    const id = `order-${this.count++}`;
    const failure = await placeOrder(this.url, id, seconds);
    if (failure === undefined) this.acknowledged.push(id);
    else this.failures.push(`${id}: ${failure}`);
    return failure === undefined;
  }

  /** Waits until a new order succeeds, and all that were acknowledged so far are stored and shipped. */
  async expectNothingLost(): Promise<void> {
    await expect.poll(() => this.order(0), PATIENT).toBe(true);
    const acknowledged = [...this.acknowledged];
    const listOpen = async () => {
      const orders = await this.get<Record<string, boolean>>('/orders');
      return acknowledged.flatMap((id) => (orders[id] ? [] : { id, isStored: id in orders }));
    };
    await expect.poll(listOpen, PATIENT).toEqual([]);
  }

  async stop(): Promise<void> {
    this.isOrdering = false;
    await this.ordering;
  }

  private async keepOrdering(): Promise<void> {
    for (; this.isOrdering; await pause(ORDER_INTERVAL_MS)) await this.order(0.5);
  }
}
