/** What the store's notes say of the nodes that a cluster is to go on without. */
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import { WATCH_MS } from './status-records/node-notes.ts';
import { decodeNote, type Note } from './status-records/note.ts';

/** By name; null for a node that has never written one. */
export type Notes = ReadonlyMap<string, Note | null>;

export async function readNotes(store: NodeStore, nodes: readonly string[]): Promise<Notes> {
  const notes = new Map<string, Note | null>();
  for (const node of nodes) {
    const bytes = await store.readNote(node);
    notes.set(node, bytes === null ? null : decodeNote(bytes, node));
  }
  return notes;
}

/**
 * Rejects with `in-use` while any of them runs. One that was paused since before is not seen, and stops when it goes
 * on.
 */
export async function checkNobodyRuns(store: NodeStore, notes: Notes, clock: Clock): Promise<void> {
  const silent = [...notes.values()].filter((note) => note !== null && !note.stopped) as Note[];
  if (silent.length === 0) return;
  await pause(clock, WATCH_MS);
  const later = await readNotes(
    store,
    silent.map(({ node }) => node),
  );
  const running = silent.filter(({ node, writes }) => later.get(node)?.writes !== writes).map(({ node }) => node);
  if (running.length === 0) return;
  throw new ArchipelagoError(
    'in-use',
    `${running.join(' and ')} ${running.length === 1 ? 'runs' : 'run'}: a cluster is not recovered while any of its nodes does`,
    {
      hint: 'start the others where a majority can be had; else stop all, and recover the one that knows most',
    },
  );
}
