/** The options with which every backup command selects and accesses its target. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Option } from 'commander';
import type { TargetAccess } from '../../../api/backups/backups.ts';
import type { AdminClient } from '../../../api/client/client.ts';
import { parseArgument } from '../../../api/text/arguments.ts';
import { isNoLimit, parseBandwidth } from '../../../api/text/quantities.ts';
import { isValidLimit, LIMIT_RANGES } from '../../../api/volumes/io-limits.ts';
import { parseLocation } from '../../../backup/target/location.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import { parseTime } from '../options/durations.ts';

export const EXAMPLE_ID = '5f3a9c2e81d04b67';
/** Precedes the path of an account, a bucket, a folder or an object. */
export const OBJECT = 'object:';

export interface TargetFlags {
  keyFile?: string;
  bandwidth?: string;
  asOf?: string;
  progress?: 'json';
}

export interface FromOptions extends TargetFlags {
  from: string;
}

export const keyFileOption = () => new Option('--key-file <file>', 'file with the key of an encrypted target');

export const targetOptions = (flag: '--from' | '--to') => [
  new Option(`${flag} <target>`, 'a directory, or s3://BUCKET/PREFIX').makeOptionMandatory(),
  keyFileOption(),
];

export const allowPlainTargetOption = () =>
  new Option('--allow-plain', 'accept a plain target, although the store is encrypted');

export const allowPlainStoreOption = () =>
  new Option('--allow-plain', "accept this cluster's plain store for the data of an encrypted cluster");

export const bandwidthOption = () =>
  new Option('--bandwidth <size>', 'limit the bytes per second to and from the target, such as 20M');

export const asOfOption = () =>
  new Option('--as-of <time>', 'read a versioned bucket as it was at this time, such as 2026-01-31T12:00:00Z');

export const accessOf = ({ keyFile, bandwidth, asOf }: TargetFlags): TargetAccess => ({
  keyFile,
  bandwidth: bandwidth === undefined || isNoLimit(bandwidth) ? undefined : parseLimit(bandwidth),
  asOf: asOf === undefined ? undefined : parseTime(asOf, '--as-of'),
});

function parseLimit(text: string): number | undefined {
  const limit = parseArgument('--bandwidth', text, parseBandwidth);
  if (isValidLimit('bandwidth', limit)) return limit || undefined;
  throw new ArchipelagoError('invalid-argument', `--bandwidth must be 0, or ${LIMIT_RANGES.bandwidth.text}`);
}

/** The command reads the file, because the nodes may run on other hosts, and as another user. */
export async function keyOf(keyFile: unknown): Promise<{ key?: string }> {
  if (typeof keyFile !== 'string') return {};
  const { loadKeyFile } = await import('../../../crypto/key-file.ts');
  return { key: (await loadKeyFile(keyFile)).content.toString('base64') };
}

/** A node gets only the content of a key file, so the command checks the place of a new target's key. */
export async function checkKeyPlace(keyFile: unknown, target: string | null | undefined): Promise<void> {
  const location = target == null ? null : parseLocation(target);
  if (typeof keyFile !== 'string' || location?.kind !== 'directory') return;
  const [{ refuseKeyInTarget }, { TARGET_FILE }] = await Promise.all([
    import('../../../backup/target/key-place.ts'),
    import('../../../backup/target/target-file.ts'),
  ]);
  if (existsSync(location.path) && !existsSync(join(location.path, TARGET_FILE)))
    refuseKeyInTarget(keyFile, location.path);
}

/** Connects to a node. For one on this host, it makes the target's path absolute; a remote one refuses another. */
export async function connectWithTarget<Body extends { target?: string | null | undefined }>(
  client: () => Promise<AdminClient>,
  body: Body,
) {
  const location = body.target == null ? null : parseLocation(body.target);
  const node = await client();
  return { node, body: location?.kind === 'directory' && !node.isRemote ? { ...body, target: location.path } : body };
}
