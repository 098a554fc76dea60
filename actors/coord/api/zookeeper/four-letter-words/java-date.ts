/** Formats a time like Java's `Date.toString`, always in UTC: `Wed Nov 25 07:05:00 UTC 2026`. */

const format = new Intl.DateTimeFormat('en-US', {
  timeZone: 'UTC',
  hourCycle: 'h23',
  weekday: 'short',
  month: 'short',
  year: 'numeric',
  day: '2-digit',
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
});

export function javaDate(epochMs: number): string {
  const part = Object.fromEntries(
    format.formatToParts(epochMs).map(({ type, value }) => [type, value]),
  );
  const { weekday, month, day, hour, minute, second, year } = part;
  return `${weekday} ${month} ${day} ${hour}:${minute}:${second} UTC ${year}`;
}
