/** The space that each account uses, read from the object index by its owner. */
import type { Table, TableEntry } from '../../mapper/index.ts';
import { accountOf, diskOf } from '../codec.ts';
import { accountKey, diskKey, next, type ObjectKey, objectKey, parseTombstoneKey, prefixEnd } from '../core/keys.ts';
import { quotaStatus } from '../core/quotas.ts';
import type { ObjectRecord } from '../core/records.ts';
import { objectOf } from '../object-codec.ts';
import { historyKey, oldVersionOf } from '../version-codec.ts';
import { entryPages } from './scans.ts';

const PAGE_ENTRIES = 500;
const ACCOUNTS = accountKey('');
const DISKS = diskKey({ account: '', container: '', name: '' }, '', '').subarray(0, 1);

export interface AccountUsage extends Readonly<ReturnType<typeof quotaStatus>> {
  readonly account: string;
  readonly containers: number;
  readonly objects: number;
  /** The sum of the object sizes. */
  readonly bytes: number;
  readonly versions: number;
  readonly versionBytes: number;
  /** The parts of unfinished multipart uploads. */
  readonly partBytes: number;
  /** The blocks of the images that were unpacked for clones, and are stored with their objects. */
  readonly unpackedBytes: number;
}

export interface UsageCalls {
  /** One page of accounts in name order. `next` is the `after` of the following page, or null after the last. */
  accountUsage(request: {
    readonly after: string;
  }): Promise<{ readonly accounts: readonly AccountUsage[]; readonly next: string | null }>;
}

export async function accountUsage(
  table: Pick<Table, 'get' | 'scan'>,
  { after }: { after: string },
): ReturnType<UsageCalls['accountUsage']> {
  const page = await table.scan({ from: next(accountKey(after)), to: prefixEnd(ACCOUNTS), limit: PAGE_ENTRIES });
  const nameOf = ({ key }: TableEntry) => Buffer.from(key.subarray(ACCOUNTS.byteLength)).toString();
  const names = page.entries.map(nameOf);
  const [first, last] = [names[0], names.at(-1)];
  const unpacked = first === undefined || last === undefined ? null : await unpackedBytesByAccount(table, first, last);
  const accounts = page.entries.map((entry): AccountUsage => {
    const record = accountOf(entry)!;
    const { containers, objects, bytes, versions = 0, versionBytes = 0, partBytes = 0 } = record;
    const counts = { containers, objects, bytes, versions, versionBytes, partBytes, ...quotaStatus(record) };
    return { account: nameOf(entry), ...counts, unpackedBytes: unpacked?.get(nameOf(entry)) ?? 0 };
  });
  return { accounts, next: page.next === null ? null : (last ?? after) };
}

/** Covers the accounts from `first` to `last`, inclusive. */
async function unpackedBytesByAccount(
  table: Pick<Table, 'get' | 'scan'>,
  first: string,
  last: string,
): Promise<Map<string, number>> {
  const totals = new Map<string, number>();
  const disksOf = (account: string) => Buffer.concat([DISKS, Buffer.from(`${account}\0`)]);
  for (let from: Uint8Array | null = disksOf(first); from !== null; ) {
    const page = await table.scan({ from, to: prefixEnd(disksOf(last)), limit: PAGE_ENTRIES });
    for (const entry of page.entries) {
      // The key of a disk begins like the key of a tombstone.
      const { place, upload } = parseTombstoneKey(entry.key);
      const [object, disk] = [await findUpload(table, place, upload), diskOf(entry)!];
      // The disk of a deleted object is garbage, and that of a raw image without pieces may be the object's own blocks.
      if (object === null || object.blocks[0]?.generation === disk.blocks[0]?.generation) continue;
      const blocks = disk.blocks.reduce((sum, { count }) => sum + count, 0);
      totals.set(place.account, (totals.get(place.account) ?? 0) + Math.min(disk.size, blocks * disk.blockBytes));
    }
    from = page.next;
  }
  return totals;
}

/** Returns the current object or the old version with this upload id. */
async function findUpload(
  table: Pick<Table, 'get' | 'scan'>,
  place: ObjectKey,
  upload: string,
): Promise<ObjectRecord | null> {
  const current = objectOf(await table.get(objectKey(place)));
  if (current?.upload === upload) return current;
  for await (const entries of entryPages(table, historyKey(place))) {
    const version = entries.map(oldVersionOf).find((each) => each?.upload === upload);
    if (version) return version;
  }
  return null;
}
