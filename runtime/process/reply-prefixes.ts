/** The setting `replyPrefixes`: further prefixes of the subjects on which servers reply. */
import { MesozooError } from '#protocol/core/errors.ts';
import { listReplyPrefixes } from '#protocol/nats/subjects.ts';

/** Gateways route replies under this prefix. The other subjects of NATS itself begin with `$`. */
const GATEWAY_PREFIX = '_GR_';

/**
 * Parses a list such as `_INBOX_shop,replies.billing.>` into prefixes without a final dot. Throws
 * BAD_ARGUMENT for one under which a caller could make a server send a command.
 */
export function parseReplyPrefixes(text: string | undefined, cluster: string): string[] {
  if (!text) return [];
  const standard = listReplyPrefixes();
  const prefixes = new Set(text.split(',').map((entry) => entry.trim().replace(/\.>?$/, '')));
  const added = [...prefixes].filter((prefix) => !standard.includes(prefix));
  for (const prefix of added) {
    const [first = ''] = prefix.split('.');
    if (first === cluster) throw refuse(prefix, `overlaps the cluster's subjects, ${cluster}.>`);
    if (first.startsWith('$') || first === GATEWAY_PREFIX)
      throw refuse(prefix, 'overlaps the subjects of NATS itself');
    if (standard.includes(first)) throw refuse(prefix, `is part of ${first}.>, which gets replies`);
    if (!/^[\w-]+(\.[\w-]+)*$/.test(prefix))
      throw refuse(prefix, 'is not a subject of letters, digits, "_" and "-"');
  }
  return added;
}

function refuse(prefix: string, reason: string): MesozooError {
  return new MesozooError(
    'BAD_ARGUMENT',
    `MESOZOO_REPLY_PREFIXES: ${JSON.stringify(prefix)} ${reason}: remove it, or use a prefix such as _INBOX_shop`,
  );
}
