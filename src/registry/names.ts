/**
 * Validation of command arguments, by the rules in `base/names.ts` and some of the registry's own. Each `check…`
 * function throws `invalid-argument` with the value and the rule. These messages are replicated results, so the
 * stability requirements in `base/names.ts` apply here too.
 */
import {
  ArchipelagoError,
  blockSizeProblem,
  labelKeyProblem,
  labelValueProblem,
  nodeNameProblem,
  refuseProblem,
  sizeProblem,
  textProblem,
  volumeNameProblem,
} from '../base/index.ts';

export const MAX_LABELS = 64;
export const MAX_ADDRESSES = 32;
const MAX_ADDRESS_BYTES = 255;
const MAX_SHOWN = 80;

const PEER_ID = /^[A-Za-z0-9]{1,128}$/;
const USER_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const VERSION = /^[!-~]{1,64}$/;
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?Z$/;

export function checkVolumeName(name: string): void {
  refuseProblem(name === '' ? 'the volume name' : `volume name ${quote(name)}`, volumeNameProblem(name));
}

export function checkNodeName(name: string): void {
  refuseProblem(`node name ${quote(name)}`, nodeNameProblem(name));
}

/** Checks an account or user name. Clients write `ACCOUNT:USER`, and the account appears in URLs. */
export function checkUserName(what: 'account' | 'user' | 'key', name: string): void {
  if (USER_NAME.test(name)) return;
  const rule = 'it is 1 to 64 of A-Z a-z 0-9 . _ - and starts with a letter or digit';
  throw invalid(`${quote(name)} is no name for ${what === 'account' ? 'an account' : `a ${what}`}`, rule);
}

export function checkSize(sizeBytes: number, blockSizeBytes: number): void {
  refuseProblem(`size ${sizeBytes}`, sizeProblem(sizeBytes, blockSizeBytes));
}

export function checkBlockSize(blockSizeBytes: number): void {
  refuseProblem(`block size ${blockSizeBytes}`, blockSizeProblem(blockSizeBytes));
}

/** Checks a complete label set, of which `count` labels count towards the limit. */
export function checkLabels(labels: Readonly<Record<string, string>>, count = Object.keys(labels).length): void {
  if (count > MAX_LABELS)
    throw invalid(`${count} labels are too many`, `a volume has at most ${MAX_LABELS}; remove some first`);
  for (const [key, value] of Object.entries(labels)) {
    refuseProblem(`label key ${quote(key)}`, labelKeyProblem(key));
    refuseProblem(`value ${quote(value)} of label ${quote(key)}`, labelValueProblem(value));
  }
}

export function checkPeerId(peerId: string): void {
  if (!PEER_ID.test(peerId))
    throw invalid(`${quote(peerId)} is not a PeerId`, 'a PeerId is 1 to 128 letters and digits');
}

export function checkAddresses(addresses: readonly string[]): void {
  if (addresses.length > MAX_ADDRESSES)
    throw invalid(`${addresses.length} addresses are too many`, `a node has at most ${MAX_ADDRESSES} of each kind`);
  for (const address of addresses) {
    const rule = 'an address is a multiaddr of up to 255 bytes, as /ip4/192.0.2.1/tcp/7001';
    refuseProblem(`address ${quote(address)}`, textProblem(address, MAX_ADDRESS_BYTES, rule));
    if (!address.startsWith('/')) throw invalid(`address ${quote(address)} does not start with "/"`, rule);
  }
}

export function checkProgramVersion(version: string): void {
  if (!VERSION.test(version))
    throw invalid(`${quote(version)} is not a program version`, 'a version is 1 to 64 visible ASCII characters');
}

export function checkTime(time: string): void {
  if (!TIME.test(time))
    throw invalid(`${quote(time)} is not a time`, 'times are ISO 8601 in UTC, as 2026-01-31T12:00:00.000Z');
}

/** Formats a value for a message: truncated, quoted, and with control characters escaped. */
export function quote(value: string): string {
  const shown = value.length > MAX_SHOWN ? `${value.slice(0, MAX_SHOWN)}…` : value;
  return JSON.stringify(shown).replace(
    /\p{Cc}/gu,
    (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function invalid(message: string, hint: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', message, { hint });
}

/**
 * Returns true for the names of the object index, of snapshots that back stored objects, and of records in the trash.
 * They are invalid as volume names and are not shown to users.
 */
export function isHidden(name: string): boolean {
  return name.startsWith('/');
}
