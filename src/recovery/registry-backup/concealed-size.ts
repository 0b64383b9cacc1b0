/**
 * Packs the registry backup for an encrypted store.
 *
 * Terms: a member is one gzip stream. A reader joins consecutive members, and a member may be stored uncompressed.
 *
 * Invariant: the size of a part depends only on the lengths of its entries, except for the volume records of a full
 * backup, which are most of a large registry. Encryption keeps that size. If a label were compressed together with a
 * secret, its author could therefore guess the secret digit by digit.
 */
import { promisify } from 'node:util';
import { gzip, gzipSync } from 'node:zlib';
import type { StoredEntry } from '../../registry/index.ts';
import { type BackupOrigin, backupText } from './format.ts';

const MEMBER_CHARACTERS = 64 * 1024;
const VOLUME_LINE = '["v/';
const STORED = { level: 0 };
const COMPRESSED = { level: 1 };

export const packConcealedChanges = (text: string) => gzipSync(text, STORED);

export async function packConcealedBackup(origin: BackupOrigin, entries: Iterable<StoredEntry>): Promise<Buffer> {
  const members: Buffer[] = [];
  for (const text of splitIntoMembers(backupText(origin, entries))) {
    const options = text.startsWith(VOLUME_LINE) ? COMPRESSED : STORED;
    // A small registry needs no worker thread, which keeps simulation runs deterministic.
    members.push(text.length < MEMBER_CHARACTERS ? gzipSync(text, options) : await promisify(gzip)(text, options));
  }
  return Buffer.concat(members);
}

function* splitIntoMembers(lines: Iterable<string>): Generator<string> {
  let [text, hasVolumes] = ['', false];
  for (const line of lines) {
    const isVolume = line.startsWith(VOLUME_LINE);
    if (text.length >= MEMBER_CHARACTERS || isVolume !== hasVolumes) {
      yield text;
      [text, hasVolumes] = ['', isVolume];
    }
    text += line;
  }
  yield text;
}
