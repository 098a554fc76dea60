/**
 * One place in a line, from `enter` until it is left or lost: what locks, read-write locks and the leases of semaphores
 * have in common. Each contender makes an ephemeral sequential node and watches only the one node that is in its way, so
 * that an ending wakes one contender and not all; the line is fair, since the counter is the order.
 *
 * A contender holds from `held` to `leave` or `lost`. It is told `lost` at once when its session has expired, when its
 * node was deleted by somebody, and also when no majority has confirmed the session for so long that it may have been given
 * away (certainty.ts): nobody else is let in before that. A process that was stopped in the meantime learns it too late;
 * what it touches then is protected by the fencing token only.
 */
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Zxid } from '../../../protocol/core/ids.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import type { Timer } from '../../ports/actor.ts';
import { certainForMs } from '../session/certainty.ts';
import { type Contestant, lineOf, ownPrefix } from './line.ts';
import { childrenOf, ensure, insist, type RecipeDeps, remove, sessionClosed } from './parts.ts';

export interface Place {
  /** Persistent znode of the line; made where it is missing. */
  readonly parent: string;
  /** Of this contender. */
  readonly kind: string;
  /** All kinds that stand in this line. */
  readonly kinds: readonly string[];
  /** Shown to people who look. */
  readonly data?: string | Uint8Array;
  /** Of the contender's node; anyone may do anything by default. */
  readonly acl?: readonly AclEntry[];
  /** Names are the kind and the counter alone, where others expect them so: a session enters such a line once at a time. */
  readonly hasPlainNames?: boolean;
  /**
   * Whatever it does as the holder is refused by fencing when somebody else is: it holds on while no majority answers, with
   * `isHolding` false, and is told `lost` only when its session has expired.
   */
  readonly isFenced?: boolean;
  /**
   * Who is in the way of the contender at `index`; undefined when it is let in. `anybody`: whoever leaves may let it in, and
   * it looks again at each change of the line, so only one contender at a time should say so.
   */
  readonly obstacle: (
    line: readonly Contestant[],
    index: number,
  ) => Contestant | 'anybody' | undefined;
}

/** One that has entered. */
export interface Entered {
  /** Holds, and the session cannot have been given away yet. */
  readonly isHolding: boolean;
  /** `done` when the node is gone, or the session with it. Nothing is told to the handlers any more. */
  leave(done?: () => void): void;
}

export interface Holding {
  readonly path: string;
  /**
   * czxid of the node: a later holder of an exclusive lock has a greater one. Who writes to something else under the lock
   * sends it along, and that refuses what is smaller than the greatest it has seen.
   */
  readonly token: Zxid;
}

export interface ContenderHandlers {
  /** Told once. */
  held(holding: Holding): void;
  /** Told once, whether it held or not, when it ended without `leave`. */
  lost(error: MesozooError): void;
}

type State = 'entering' | 'waiting' | 'holding' | 'leaving' | 'ended';

export class Contender implements Entered {
  private readonly deps: RecipeDeps;
  private readonly place: Place;
  private readonly handlers: ContenderHandlers;
  private readonly prefix: string;
  private readonly states: { stop(): void };
  private state: State = 'entering';
  private holding: Holding | undefined;
  /** Of the node in our way, or of our own while we hold. */
  private following: { stop(): void } | undefined;
  private certainty: Timer | undefined;
  private readonly whenLeft: (() => void)[] = [];

  /** Enters at once. */
  constructor(deps: RecipeDeps, place: Place, handlers: ContenderHandlers) {
    this.deps = deps;
    this.place = place;
    this.handlers = handlers;
    this.prefix = `${place.hasPlainNames ? '' : ownPrefix(deps.random)}${place.kind}`;
    this.states = deps.client.onState((state) => {
      if (state === 'expired') this.lose(new MesozooError('SESSION_EXPIRED'));
      if (state === 'closed') this.lose(sessionClosed());
    });
    this.create();
  }

  get isHolding(): boolean {
    const { client, clock } = this.deps;
    return this.state === 'holding' && certainForMs(client, clock) > 0;
  }

  leave(done?: () => void): void {
    if (this.state === 'ended') {
      if (done !== undefined) this.deps.clock.after(0, done);
      return;
    }
    if (done !== undefined) this.whenLeft.push(done);
    if (this.state === 'leaving') return;
    const hasNode = this.holding !== undefined;
    this.state = 'leaving';
    this.stopWatching();
    // Otherwise the answer to the creation does it.
    if (hasNode) this.removeNode();
  }

  private create(): void {
    const { parent, data, acl } = this.place;
    const path = `${parent}/${this.prefix}`;
    const request = {
      path,
      ephemeral: true,
      sequential: true,
      data: data ?? '',
      ...(acl !== undefined && { acl: [...acl] }),
    };
    this.deps.client.request('create', request, (answer) => {
      if (this.state === 'ended') return;
      if (answer.ok) this.created(answer.value.path, answer.value.stat.czxid);
      else if (answer.error.code === 'NO_NODE') this.createParent();
      else if (!answer.error.definite) this.findOwn();
      else this.lose(answer.error);
    });
  }

  private created(path: string, czxid: number): void {
    this.holding = { path, token: czxid as Zxid };
    if (this.state === 'leaving') this.removeNode();
    else {
      this.state = 'waiting';
      this.look();
    }
  }

  private createParent(): void {
    if (this.state === 'leaving') {
      this.end();
      return;
    }
    ensure(this.deps, this.place.parent, (error) => {
      if (this.state === 'ended') return;
      if (error !== undefined) this.lose(error);
      else if (this.state === 'leaving') this.end();
      else this.create();
    });
  }

  /** A node of ours may have been made whose name we were not told. */
  private findOwn(): void {
    childrenOf(this.deps, this.place.parent, (names) => {
      if (this.state === 'ended') return;
      if (!names.ok) {
        this.lose(names.error);
        return;
      }
      const line = lineOf(names.value, [this.place.kind]);
      this.findAmong(line.flatMap(({ name }) => (name.startsWith(this.prefix) ? [name] : [])));
    });
  }

  private findAmong(names: string[]): void {
    const name = names.pop();
    if (name === undefined) {
      if (this.state === 'leaving') this.end();
      else this.create();
      return;
    }
    const path = `${this.place.parent}/${name}`;
    insist(this.deps, 'exists', { path }, (found) => {
      if (this.state === 'ended') return;
      if (!found.ok) {
        this.lose(found.error);
        return;
      }
      const { stat } = found.value;
      if (stat !== undefined && stat.ephemeralOwner === this.deps.client.session)
        this.created(path, stat.czxid);
      else this.findAmong(names);
    });
  }

  private look(): void {
    this.stopWatching();
    childrenOf(this.deps, this.place.parent, (names) => {
      if (this.state !== 'waiting' || this.holding === undefined) return;
      if (!names.ok) {
        this.lose(names.error);
        return;
      }
      const { path } = this.holding;
      const line = lineOf(names.value, this.place.kinds);
      const index = line.findIndex(({ name }) => path.endsWith(`/${name}`));
      if (index < 0) {
        this.lose(deleted(path));
        return;
      }
      const obstacle = this.place.obstacle(line, index);
      if (obstacle === undefined) this.hold(this.holding);
      else if (obstacle === 'anybody') this.waitForAnybody(names.value);
      else
        this.follow(
          `${this.place.parent}/${obstacle.name}`,
          () => this.look(),
          () => this.waitForAnybody(names.value),
        );
    });
  }

  private hold(holding: Holding): void {
    const { client, clock } = this.deps;
    const isFenced = this.place.isFenced === true;
    // A program that was busy has yet to hear that its session lives, and nothing to lose until then.
    if (!isFenced && certainForMs(client, clock) <= client.timing.renewalMs) {
      this.certainty = clock.after(client.timing.tickMs, () => this.look());
      return;
    }
    this.state = 'holding';
    this.follow(holding.path, () => this.lose(deleted(holding.path)));
    if (!isFenced) this.watchCertainty();
    if (this.state === 'holding') this.handlers.held(holding);
  }

  private watchCertainty(): void {
    const { client, clock } = this.deps;
    const certainMs = certainForMs(client, clock);
    if (certainMs > 0)
      this.certainty = clock.after(Math.ceil(certainMs), () => this.watchCertainty());
    else
      this.lose(
        new MesozooError(
          'SESSION_EXPIRED',
          'no majority of the coords was heard for so long that the session may have expired',
        ),
      );
  }

  /** `closed`: its ACL does not let this session see it. */
  private follow(path: string, gone: () => void, closed: () => void = () => undefined): void {
    const { state } = this;
    const following = this.deps.client.follow('exists', path, (answer) => {
      if (this.following !== following || this.state !== state) return;
      if (answer.ok && answer.value.kind === 'exists' && !answer.value.exists) gone();
      else if (!answer.ok && answer.error.code === 'NO_AUTH') closed();
    });
    this.following = following;
  }

  private waitForAnybody(seen: readonly string[]): void {
    this.following?.stop();
    const following = this.deps.client.follow('children', this.place.parent, (answer) => {
      if (this.following !== following || !answer.ok || answer.value.kind !== 'children') return;
      const { children } = answer.value;
      if (seen.some((name) => !children.includes(name))) this.look();
    });
    this.following = following;
  }

  private stopWatching(): void {
    this.following?.stop();
    this.following = undefined;
    this.certainty?.cancel();
    this.certainty = undefined;
  }

  private removeNode(): void {
    remove(this.deps, this.holding?.path ?? '', () => this.end());
  }

  private lose(error: MesozooError): void {
    if (this.state === 'ended') return;
    const { state, holding } = this;
    this.end();
    if (state === 'leaving') return;
    // Where the session lives on after all, the node would be in everybody's way.
    if (holding !== undefined && this.deps.client.session !== undefined)
      remove(this.deps, holding.path);
    this.handlers.lost(error);
  }

  private end(): void {
    if (this.state === 'ended') return;
    this.state = 'ended';
    this.stopWatching();
    this.states.stop();
    for (const done of this.whenLeft.splice(0)) done();
  }
}

function deleted(path: string): MesozooError {
  return new MesozooError('NO_NODE', `${path} was deleted by somebody else`);
}
