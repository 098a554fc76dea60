/** What each login may publish and listen to on NATS, derived from the table of subjects. */
import { inboxPrefixOf, tokenOf } from '../auth/owners.ts';
import { inboxPrefixes, type Role, type SubjectRow, subjectsOf, subjectTable } from './subjects.ts';

export interface Permissions {
  /** Subjects, with NATS' wildcards. */
  readonly publish: readonly string[];
  readonly subscribe: readonly string[];
  /** Of what `publish` allows. */
  readonly neverPublish?: readonly string[];
  /** A framework answers heartbeats, on the subject that each names: one answer, and soon. */
  readonly mayAnswer?: boolean;
}

const ALL_INBOXES = ['_INBOX.>', '_MZ_INBOX.>'];
/** Discovery of the services: clients ask, actors answer. */
const SERVICES = '$SRV.>';
/** No master stands behind these to judge who asks. */
const FOR_OPERATORS = /^(znode\.reconfig|log\.level|inspect\.)/;

/** `cluster`: the first token of every subject. */
export function rolePermissions(role: Role, cluster: string): Permissions {
  const publishes = subjectTable.filter((row) => row.publishes.includes(role));
  const listens = subjectTable.filter((row) => row.listens.includes(role));
  // A master asks for whoever has logged in at its page; nobody else speaks in another's name.
  const publishesForOwners = publishes.filter(
    (row) => isOwned(row) && (row.kind === 'event' || role === 'master'),
  );
  const anyOwner = `${cluster}.as.*`;
  const isClient = role === 'client';
  return {
    publish: [
      ...patternsOf(publishes, cluster),
      ...patternsOf(publishesForOwners, anyOwner),
      ...(isClient ? [] : ALL_INBOXES),
      SERVICES,
    ],
    subscribe: [
      ...heardPatternsOf(listens, cluster),
      ...heardPatternsOf(isClient || role === 'master' ? listens.filter(isOwned) : [], anyOwner),
      `${inboxPrefixes[role]}.>`,
      ...(isClient ? [] : [SERVICES]),
    ],
    ...(isClient && { mayAnswer: true }),
  };
}

/**
 * Of one who is not `local`. He may not answer: a subject that he is given for an answer may be anybody's. For the same
 * reason he hears nothing on which he may publish.
 */
export function userPermissions(cluster: string, user: string, isOperator: boolean): Permissions {
  const isHis = (row: SubjectRow) => isOperator || !FOR_OPERATORS.test(row.pattern);
  const publishes = subjectTable.filter((row) => row.publishes.includes('client') && isHis(row));
  const listens = subjectTable.filter((row) => row.listens.includes('client'));
  const own = `${cluster}.as.${tokenOf(user)}`;
  const heard = isOperator
    ? [
        ...heardPatternsOf(listens, cluster),
        ...heardPatternsOf(listens.filter(isOwned), `${cluster}.as.*`),
      ]
    : heardPatternsOf(listens.filter(isOwned), own);
  return {
    publish: [
      ...patternsOf(publishes.filter(isOwned), own),
      ...patternsOf(
        publishes.filter((row) => !isOwned(row)),
        cluster,
      ),
      SERVICES,
    ],
    ...(!isOperator && { neverPublish: [subjectsOf(cluster).atAnyHolder('reconfig')] }),
    subscribe: [...heard, `${inboxPrefixOf(user)}.>`],
  };
}

/** Whether it travels below `as.<token>` for a user: what clients ask of masters, and the events and logs of tasks. */
function isOwned({ kind, pattern, publishes, listens }: SubjectRow): boolean {
  if (kind === 'event') return pattern.startsWith('task.');
  return publishes.includes('client') && listens.join() === 'master';
}

/**
 * Who has all of a family gets `task.*`: a misspelt request is then told that nobody listens. `znode.get` is named beside
 * it, since `znode.get.many` begins with it: nats-server 2.10.27 refuses it otherwise.
 */
function patternsOf(rows: readonly SubjectRow[], prefix: string): string[] {
  const given = new Set(rows);
  const incomplete = new Set(subjectTable.filter((row) => !given.has(row)).map(familyOf));
  const families = rows.map(familyOf);
  const patterns = rows.map(({ pattern }, index) => {
    const family = families[index];
    const isWhole = family !== undefined && !incomplete.has(family);
    const hasSeveral = families.indexOf(family) !== families.lastIndexOf(family);
    const beginsAnother = rows.some((other) => other.pattern.startsWith(`${pattern}.`));
    return `${prefix}.${isWhole && hasSeveral && !beginsAnother ? `${family}.*` : pattern}`;
  });
  return [...new Set(patterns)];
}

/** Of a subject of two tokens its first. */
function familyOf({ pattern }: SubjectRow): string | undefined {
  return /^([^.]+)\.[^.]+$/.exec(pattern)?.[1];
}

/** The server compares a subscription's wildcards as words: `task.logs.>` is not within `task.logs.*.stdout`. */
function heardPatternsOf(rows: readonly SubjectRow[], prefix: string): string[] {
  const widened = patternsOf(rows, prefix).map((pattern) =>
    pattern.replace(/(\.task\.(events|logs))\..*$/, '$1.>'),
  );
  return [...new Set(widened)];
}
