/**
 * The rare situations that a long campaign must reach. A checker that never sees its situation
 * passes without evidence, so such a campaign fails if one of these counts stays at zero.
 */

/**
 * A pattern counts the events (core/events.ts) that match it. With `reported`, an oracle, a checker
 * or a workload calls `world.situations.reach`.
 */
const situations = {
  // The quorum
  'a candidate loses its election': /^chart coordinator preparing > (following|preVoting)/,
  'a leader is elected under lasting faults': 'reported',
  'a leader is deposed': /^chart coordinator leading > following/,
  "a deposed leader's entry is skipped": 'reported',
  'a leader transfers its leadership': /^log leadership transferred/,
  'a coord fetches a snapshot': /^log snapshot transfer started/,
  'a snapshot transfer fails': /^log snapshot transfer failed/,
  'a coord finds its log damaged': /^log log damaged/,
  'a coord finds a snapshot damaged': /^log snapshot damaged/,

  // Sessions, watches and writes
  'a session expires': /^applied session expired/,
  'a session moves to another coord': /^applied session moved/,
  'a write is in the log twice': /^applied duplicate/,
  'a write is replicated in parts': 'reported',
  'a container or TTL znode is due': 'reported',
  'a watch fires after a reconnect': 'reported',
  'an ACL withholds a watch event': 'reported',
  'a paused holder loses its lock': 'reported',
  'a client removes a voter': 'reported',
  'a client returns just after an expiry is proposed': 'reported',
  'a client uses up the number of a refused write': /^log write rejected/,

  // Masters
  'a master is deposed during its recovery': /^chart master elected.recovering > deposed/,
  'a silenced master serves again': /^chart master \S+silenced > \S+serving/,
  'a master extends its session': /^log pause observed/,
  'a master removes an agent': /^log agent is removed/,
  'an unreachable task runs again': /^chart task active.unreachable > active.running/,
  'a task is preempted': /^log task is preempted/,
  'a launch waits for an eviction': /^log launch waits for evicted/,
  'a deployment is rolled back': /^chart deployment \S+ > rolledBack/,
  'a volume has moved': /^chart move starting > succeeded/,
  'a move ends during its copy': /^chart move \S+copying > (failed|cancelled)/,

  // Tasks
  'a requeued task is held': /^chart task active.requeueing > waiting.held/,
  'a task is killed while it is requeued': /^chart task active.requeueing > active.killing/,
  'a kill waits for an unreachable agent': /^chart task active.unreachable > active.killing/,
  'a task is killed between two attempts': /^chart task waiting.retrying > killed/,
  'a task is lost for good': /^chart task \S+ > lost/,
  'a late success ends a task': /^chart task waiting\S+ > finished/,
  'a superseded attempt is killed': 'reported',
  'a task is held for the losses of its hosts': 'reported',
  'a user reads an archived task': 'reported',
  'a call is moved to a new segment': 'reported',

  // Agents
  'an agent rejects a deposed master': /^log rejecting message with stale epoch/,
  'an agent finds its journal torn': /^log truncated torn tail/,
} as const satisfies Record<string, RegExp | 'reported'>;

export type Situation = keyof typeof situations;
export type SituationCounts = Partial<Record<Situation, number>>;

export const situationNames = Object.keys(situations) as Situation[];

export class Situations {
  readonly counts: SituationCounts = {};
  private readonly byEvent = new Map<string, readonly Situation[]>();

  reach(situation: Situation, times = 1): void {
    this.counts[situation] = (this.counts[situation] ?? 0) + times;
  }

  /** Counts the situations whose pattern matches the event. */
  observe(event: string): void {
    let matching = this.byEvent.get(event);
    if (matching === undefined) {
      matching = situationNames.filter((name) => {
        const pattern: RegExp | string = situations[name];
        return pattern instanceof RegExp && pattern.test(event);
      });
      this.byEvent.set(event, matching);
    }
    for (const situation of matching) this.reach(situation);
  }
}
