/** The handlers of the endpoints `mz.source.*`, and of the agents' reads. */
import type { SourceResult } from '#actors/ports/source-store.ts';
import { type Caller, requirePermission } from '#actors/shared/auth/caller.ts';
import type {
  EndpointHandlers,
  EndpointsIn,
  RequestContext,
  Respond,
} from '#actors/shared/scheduler/handlers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseInboxHost } from '#protocol/nats/subjects.ts';
import { createSourcesGateError } from '#protocol/sources/fields.ts';
import { HASH_BYTES, toBytes } from '#protocol/sources/objects.ts';
import type { Binary, MissingObjects } from '#protocol/sources/source-api.ts';
import type { SourceManager } from './source-manager.ts';

interface HandlerDeps {
  readonly sources: SourceManager;
  /** Whether the cluster version allows sources. */
  readonly isEnabled: () => boolean;
  /** Whether the user may submit to any role. */
  readonly maySubmit: (user: string) => boolean;
}

export function createSourceHandlers({
  sources,
  isEnabled,
  maySubmit,
}: HandlerDeps): EndpointHandlers<EndpointsIn<'source'> | 'agent.request.source'> {
  /** Returns the owner of the upload. Throws NOT_ALLOWED or NOT_FINALIZED. */
  const authorize = (caller: Caller): string => {
    if (!maySubmit(caller.name)) requirePermission(caller, 'submit');
    if (!isEnabled()) throw createSourcesGateError();
    return caller.name;
  };
  const toMissingOutcome = ({ respond, refuse }: RequestContext<MissingObjects>) => ({
    respond: (missing: Uint8Array) => respond({ missing: toBinary(missing, respond) }),
    refuse,
  });
  return {
    'source.missing': {
      handle: ({ hashes }, context) =>
        sources.findMissing(
          authorize(context.caller),
          readHashes(hashes),
          toMissingOutcome(context),
        ),
    },
    'source.put': {
      handle: ({ batch, compression }, context) =>
        sources.put(
          { owner: authorize(context.caller), batch: toBytes(batch), compression },
          toMissingOutcome(context),
        ),
    },
    'source.commit': {
      handle({ id }, { caller, respond, refuse }) {
        const onResult = (result: SourceResult<'verify'>) =>
          respond(
            'missing' in result
              ? { missing: toBinary(result.missing, respond) }
              : { id, ...result },
          );
        sources.commit({ owner: authorize(caller), id }, { respond: onResult, refuse });
      },
    },
    'source.create': {
      handle({ files }, { caller, respond, refuse }) {
        const owner = authorize(caller);
        const commit = (id: string) => {
          // A sweep or a damaged pack has taken an object that was there a moment ago.
          const onResult = (result: SourceResult<'verify'>) =>
            'missing' in result
              ? refuse(new MesozooError('UNAVAILABLE', 'the source was not stored: try again'))
              : respond({ id, ...result });
          sources.commit({ owner, id }, { respond: onResult, refuse });
        };
        sources.create({ owner, files }, { respond: commit, refuse });
      },
    },
    'agent.request.source': {
      // NATS lets a joined host read only its own inbox, so the inbox names who gets the objects.
      admit: ({ owner, id, grant }, inbox = '') =>
        sources.requireGrant(
          { owner: toText(owner), id: toText(id) },
          toText(grant),
          parseInboxHost(inbox),
        ),
      handle({ owner, id, hashes }, { respond, refuse }) {
        sources.catalog.require({ owner, id });
        sources.read(
          { owner, id, hashes: readHashes(hashes) },
          {
            respond: ({ batch, count }) => respond({ batch: toBinary(batch, respond), count }),
            refuse,
          },
        );
      },
    },
  };
}

/** Throws BAD_REQUEST. */
function readHashes(field: Binary): Uint8Array {
  const hashes = toBytes(field);
  if (hashes.length <= limits.sourceHashesPerRequest * HASH_BYTES) return hashes;
  throw new MesozooError(
    'BAD_REQUEST',
    `hashes: ask for at most ${limits.sourceHashesPerRequest} in one request`,
  );
}

function toBinary(bytes: Uint8Array, { format }: Pick<Respond, 'format'>): Binary {
  return format === 'msgpack' ? bytes : toBytes(bytes).toString('base64');
}

function toText(value: unknown): string {
  return typeof value === 'string' ? value : '';
}
