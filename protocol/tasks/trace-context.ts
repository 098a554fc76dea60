/** W3C Trace Context (https://www.w3.org/TR/trace-context/), which mesozoo only passes on. */

/** The values of the headers of the same names. */
export interface TraceContext {
  readonly traceparent: string;
  readonly tracestate?: string | undefined;
}

/** Version, then trace id, parent id and flags, then the fields of later versions. */
const TRACEPARENT =
  /^(?!ff)([0-9a-f]{2})(-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})(-[^,]*)?$/;
/** A value has printable ASCII characters other than "," and "=". */
const MEMBER = /^[a-z0-9][a-z0-9_*/@-]{0,255}=[ -+\--<>-~]{1,256}$/;
const MEMBERS_MAX = 32;
const TRACESTATE_CHARACTERS_MAX = 512;
const LONG_MEMBER_CHARACTERS = 128;

/**
 * Takes the values of a repeated header joined by commas. Returns undefined unless `traceparent` is
 * valid, and leaves out an invalid `tracestate`.
 */
export function parseTraceContext(traceparent = '', tracestate = ''): TraceContext | undefined {
  const [, version, fields, laterFields] = TRACEPARENT.exec(traceparent.trim()) ?? [];
  if (version === undefined || (version === '00' && laterFields !== undefined)) return undefined;
  const state = parseTraceState(tracestate);
  return { traceparent: `00${fields}`, ...(state !== '' && { tracestate: state }) };
}

function parseTraceState(text: string): string {
  const members = text
    .split(',')
    .map((member) => member.trim())
    .filter((member) => member !== '');
  if (members.length > MEMBERS_MAX || !members.every((member) => MEMBER.test(member))) return '';
  // The standard removes long members first, and then the last ones.
  while (members.join().length > TRACESTATE_CHARACTERS_MAX) {
    const longAt = members.findLastIndex(({ length }) => length > LONG_MEMBER_CHARACTERS);
    members.splice(longAt < 0 ? members.length - 1 : longAt, 1);
  }
  return members.join();
}
