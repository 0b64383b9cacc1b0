/** The time zones of schedules. Their rules come with Node.js, and may differ between the nodes of a cluster. */
import { ArchipelagoError, BoundedMap, DAY_MS } from '../../base/index.ts';

/** Other abbreviations are ambiguous: ICU takes BST for Bangladesh. */
const ZONE_NAME = /^(UTC|GMT|[CEW]ET|[a-z]+\/.+)$/i;
const formats = new BoundedMap<string, Intl.DateTimeFormat>(512);
/** All volumes of a schedule have the same runs, and a conversion is slow. */
const offsets = new BoundedMap<string, number>(8192);

/** Throws `invalid-argument` unless the name is in the IANA database. */
export function checkTimeZone(zone: string): void {
  if (ZONE_NAME.test(zone) && isKnownZone(zone)) return;
  throw new ArchipelagoError('invalid-argument', `'${zone}' is not the name of a time zone`, {
    hint: 'write UTC, or an IANA name such as Europe/Athens; `timedatectl list-timezones` lists them',
  });
}

export function isKnownZone(zone: string): boolean {
  return formatOf(zone) !== null;
}

/** Returns what the clocks of a zone show at an instant, as if they showed UTC. */
export function toLocalMs(timeMs: number, zone: string | undefined): number {
  return zone === undefined ? timeMs : timeMs + offsetMs(timeMs, zone);
}

/** Returns when the clocks of a zone first show a time or, if they skip it, when they jump past it. */
export function fromLocalMs(localMs: number, zone: string): number {
  // The offset changes at most once in two days.
  let lateMs = localMs - offsetMs(localMs - DAY_MS, zone);
  if (toLocalMs(lateMs, zone) === localMs) return lateMs;
  let earlyMs = localMs - offsetMs(localMs + DAY_MS, zone);
  if (toLocalMs(earlyMs, zone) === localMs) return earlyMs;
  while (lateMs - earlyMs > 1) {
    const middleMs = Math.floor((earlyMs + lateMs) / 2);
    if (toLocalMs(middleMs, zone) < localMs) earlyMs = middleMs;
    else lateMs = middleMs;
  }
  return lateMs;
}

function offsetMs(timeMs: number, zone: string): number {
  const key = `${timeMs} ${zone}`;
  const known = offsets.get(key);
  if (known !== undefined) return known;
  const text = formatOf(zone)?.format(timeMs);
  if (text === undefined)
    throw new ArchipelagoError('conflict', `this node has no rules for the time zone ${zone}`, {
      hint: 'update its Node.js, or choose another zone with `archipelago schedule update --time-zone`',
    });
  const offset = -Date.parse(`1970-01-01T00:00${/[+-]\d\d:\d\d/.exec(text)?.[0] ?? 'Z'}`);
  offsets.set(key, offset);
  return offset;
}

function formatOf(timeZone: string): Intl.DateTimeFormat | null {
  try {
    const format = formats.get(timeZone) ?? new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
    formats.set(timeZone, format);
    return format;
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}
