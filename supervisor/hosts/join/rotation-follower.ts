/** Takes an agent-only host through the phases of a rotation, or past those that it has missed. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Keyring } from '#protocol/auth/keyring.ts';
import { SETTLE_MS } from '../../config/keyring.ts';
import { Reconciler } from '../../core/reconciler.ts';
import type { JoinApiClient } from './client.ts';

export interface RotationFollowerDeps {
  readonly signal: AbortSignal;
  readonly cluster: { restart(kind: 'agent'): Promise<void> };
  readonly certificates: { renewOrReject(): Promise<void> };
  loadJoinClient(): Promise<Pick<JoinApiClient, 'call'>>;
  saveKeyring(keyring: Keyring): void;
  reportError(text: string): void;
}

/** Returns the function that receives `HostStatus.rotationStep`. */
export function followRotation(deps: RotationFollowerDeps): (step: string | undefined) => void {
  let wanted: string | undefined;
  let applied: string | undefined;
  const reconcile = async () => {
    const step = wanted;
    if (step === undefined) return undefined;
    const client = await deps.loadJoinClient();
    if (step !== applied) {
      const keyring = await client.call('keyring', { step }, deps);
      deps.saveKeyring(keyring);
      await deps.certificates.renewOrReject();
      // The agent may still be connected to a server that only the retired CA vouched for.
      if (keyring.accepted.length === 1) await deps.cluster.restart('agent');
      await pause(SETTLE_MS);
      applied = step;
    }
    await client.call('rotated', { step }, deps);
    // Until the status shows that the report is recorded.
    return 'again';
  };
  const reconciler = new Reconciler(reconcile, (text) =>
    deps.reportError(`cannot fetch the rotated secrets, retrying: ${text}`),
  );
  deps.signal.addEventListener('abort', () => reconciler.stop());
  return (step) => {
    wanted = step;
    void reconciler.run();
  };
}
