/**
 * The `cluster backup` file of an encrypted cluster. It must outlive the store, so it has the store's key slots. Its
 * first line is JSON, and the rest is the plain file, sealed with the store key:
 *
 *   {"format":"archipelago-sealed-registry","version":1,"clusterId":"…","keyId":"…","slots":["BASE64",…]}
 */
import { z } from 'zod';
import { ArchipelagoError } from '../../base/index.ts';
import type { MasterKey } from '../../crypto/master-key.ts';

const FORMAT = 'archipelago-sealed-registry';
const VERSION = 1;
const PREFIX = Buffer.from(`{"format":"${FORMAT}"`);
const MAX_HEADER_BYTES = 128 * 1024;

const headerSchema = z.object({ clusterId: z.string(), keyId: z.string() });

export interface SealedBackup {
  readonly clusterId: string;
  readonly keyId: string;
  readonly sealed: Buffer;
}

const nameOf = (clusterId: string) => `cluster backup ${clusterId}`;

export function sealBackup(plain: Buffer, clusterId: string, master: MasterKey, slots: readonly Buffer[]): Buffer {
  const encoded = slots.map((slot) => slot.toString('base64'));
  const header = JSON.stringify({ format: FORMAT, version: VERSION, clusterId, keyId: master.id, slots: encoded });
  return Buffer.concat([Buffer.from(`${header}\n`), master.encrypt(nameOf(clusterId), plain)]);
}

/** Returns null for any other file. */
export function parseSealedBackup(file: Buffer, what: string): SealedBackup | null {
  if (!PREFIX.equals(file.subarray(0, PREFIX.length))) return null;
  const end = file.subarray(0, MAX_HEADER_BYTES).indexOf('\n');
  let value: { version?: unknown };
  try {
    value = JSON.parse(file.toString('utf8', 0, end));
  } catch (cause) {
    throw damaged(what, 'its header is invalid', cause);
  }
  if (typeof value.version === 'number' && value.version > VERSION) {
    const message = `${what} has version ${value.version}; this program supports version ${VERSION}`;
    throw new ArchipelagoError('unsupported-version', message, {
      hint: 'use the version that wrote it, or a newer one',
    });
  }
  const { data: header, error } = headerSchema.safeParse(value);
  if (header === undefined) throw damaged(what, 'its header is invalid', error);
  return { ...header, sealed: file.subarray(end + 1) };
}

export function unsealBackup({ clusterId, sealed }: SealedBackup, master: MasterKey, what: string): Buffer {
  const plain = master.decrypt(nameOf(clusterId), sealed, sealed.length);
  if (plain === null) throw damaged(what, 'it fails its authentication');
  return plain;
}

const damaged = (what: string, why: string, cause?: unknown) =>
  new ArchipelagoError('corrupt', `${what} is damaged: ${why}`, { cause, hint: 'use another backup' });
