/**
 * Deletion lists. A prune announces chunk files before it decides whether to delete them, and backups do not rely on
 * announced files. The first entry is part of the key, so a list of one needs no data block on a full target.
 */
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import { PARALLEL_REQUESTS } from '../context.ts';
import { DELETING, listNames, randomId } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import { CHUNK_NAME } from './chunks.ts';

export const MAX_LIST_ENTRIES = 1024;
const MAX_LIST_BYTES = MAX_LIST_ENTRIES * 100;
const LIST_NAME = /^[0-9a-f]{64}\.[0-9a-f]{16}-[0-9a-f]{16}$/;

/** A list never changes. Each backup of a batch would otherwise read those of an interrupted prune twice. */
const lastRead = new WeakMap<Target, ReadonlyMap<string, string[]>>();

/** Returns the key of the new list. */
export async function writeDeletionList(target: Target, [first, ...others]: readonly string[]): Promise<string> {
  const key = `${DELETING}/${first}-${randomId()}`;
  await target.write(key, Buffer.from(others.map((name) => `${name}\n`).join('')));
  return key;
}

/** Returns the names of the announced files by the key of their list. */
export async function readDeletionLists(target: Target): Promise<Map<string, string[]>> {
  const lists = new Map<string, string[]>();
  await forEachBounded(await listNames(target, DELETING), PARALLEL_REQUESTS, async (name) => {
    // No prune has written any other file, so it must not stop backups.
    if (!LIST_NAME.test(name)) return;
    const key = `${DELETING}/${name}`;
    const entries = lastRead.get(target)?.get(key) ?? (await readEntries(target, name));
    if (entries !== null) lists.set(key, entries);
  });
  lastRead.set(target, new Map(lists));
  return lists;
}

/** Returns null if the prune has finished with this list. */
async function readEntries(target: Target, name: string): Promise<string[] | null> {
  const key = `${DELETING}/${name}`;
  const content = await target.read(key, MAX_LIST_BYTES);
  if (content === null) return null;
  const entries = [name.split('-')[0]!, ...content.toString('latin1').split('\n')];
  if (entries.pop() === '' && entries.every((entry) => CHUNK_NAME.test(entry))) return entries;
  throw new ArchipelagoError('corrupt', `the deletion list ${target.name}/${key} is damaged`, {
    hint: 'delete that file while no removal of backups is running or suspended',
  });
}
