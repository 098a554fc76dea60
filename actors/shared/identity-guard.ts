/**
 * Keeps two coords or masters with one identity from running at once (docs/design/hosts.md#copies).
 * A server asks for its original before it starts. It then repeats its claim, for one that was out
 * of reach.
 *
 * That happens when a disk or a virtual machine is copied. A claim is a message with the process's
 * id, its location, and the time since which it has been serving.
 */
import { createDuplicateError, location } from '#protocol/cluster/duplicates.ts';
import { type Checked, numberIn, record, text, unpackChecked } from '#protocol/core/checks.ts';
import { pack } from '#protocol/core/codec.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import { createSubjects, isReplySubject } from '#protocol/nats/subjects.ts';
import type { Delivery, Ports } from '../ports/actor.ts';

/** Usually NATS says at once that nobody listens. */
const ANSWER_TIMEOUT_MS = 3_000;
const CLAIM_INTERVAL_MS = 5_000;
const NOT_READY = Number.MAX_SAFE_INTEGER;

/** A wrong clock can change which of two servers stays, but both make the same choice. */
const claim = record({ runId: text(64), location, readySinceMs: numberIn(0, NOT_READY) });
type Claim = Checked<typeof claim>;

export interface IdentityGuardDeps extends Pick<Ports, 'clock' | 'transport'> {
  readonly cluster: string;
  /** Such as `coord-1`. */
  readonly name: string;
  readonly subject: string;
  /** Unique to this process. */
  readonly runId: string;
  readonly location: string;
  isReady(): boolean;
  /** The process must exit at once. */
  onRefused(error: MesozooError): void;
}

export class IdentityGuard {
  private readonly deps: IdentityGuardDeps;
  private readySinceMs = NOT_READY;
  private checkedAtMs = 0;

  constructor(deps: IdentityGuardDeps) {
    this.deps = deps;
  }

  start(onAdmitted: () => void): void {
    const { clock, transport, subject } = this.deps;
    const reply = `${transport.inbox}.claim`;
    const finish = (holder?: Claim) => {
      timer.cancel();
      subscription.unsubscribe();
      if (holder !== undefined) return this.yieldTo(holder);
      transport.subscribe(subject, (delivery) => this.receive(delivery));
      this.repeatClaim();
      onAdmitted();
    };
    // Without an answer we start. If the original was only out of reach, the repeated claims settle
    // it.
    const timer = clock.after(ANSWER_TIMEOUT_MS, finish);
    // The "no responders" reply of NATS has no payload, and so yields no holder.
    const subscription = transport.subscribe(reply, ({ payload }) =>
      finish(unpackChecked(payload, claim)),
    );
    transport.publish(subject, pack(this.updateClaim()), { reply });
  }

  private repeatClaim(): void {
    const { clock, transport, subject } = this.deps;
    transport.publish(subject, pack(this.updateClaim()));
    clock.after(CLAIM_INTERVAL_MS, () => this.repeatClaim());
  }

  /** Only the claim of a server that has yet to start has a reply subject. */
  private receive({ payload, reply }: Delivery): void {
    const { transport, subject, runId, cluster, name } = this.deps;
    const other = unpackChecked(payload, claim);
    // The message is no valid claim, or it is our own, which NATS delivers to us too.
    if (other === undefined || other.runId === runId) return;
    if (reply !== undefined && !isReplySubject(reply, undefined)) return;
    const own = this.updateClaim();
    // A server that has yet to start always loses. Two that both run, for example after a
    // partition, compare their claims, and reach the same result.
    const yields = reply === undefined && hasPrecedence(other, own);
    const [holder, refused] = yields
      ? [other.location, own.location]
      : [own.location, other.location];
    transport.publish(createSubjects(cluster).duplicates(), pack({ name, holder, refused }));
    if (yields) this.yieldTo(other);
    else transport.publish(reply ?? subject, pack(own));
  }

  private updateClaim(): Claim {
    const { clock, runId, location, isReady } = this.deps;
    // We have missed our own claims, so this process was suspended, and a copy may have served
    // meanwhile. Our earlier service must not give us precedence over that copy.
    const wasPaused = clock.monotonicMs() - this.checkedAtMs > 2 * CLAIM_INTERVAL_MS;
    this.checkedAtMs = clock.monotonicMs();
    if (wasPaused || !isReady()) this.readySinceMs = NOT_READY;
    else if (this.readySinceMs === NOT_READY) this.readySinceMs = clock.wallMs();
    return { runId, location, readySinceMs: this.readySinceMs };
  }

  private yieldTo(holder: Claim): void {
    const { name, location, onRefused } = this.deps;
    onRefused(createDuplicateError({ name, holder: holder.location, refused: location }));
  }
}

/** The one that has served for longer without a break has cast the recent votes. */
function hasPrecedence(one: Claim, other: Claim): boolean {
  if (one.readySinceMs === other.readySinceMs) return one.runId < other.runId;
  return one.readySinceMs < other.readySinceMs;
}
