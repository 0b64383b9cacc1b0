/** Reads the status records of the nodes that a recovery will remove, and checks that none is running. */
import { ArchipelagoError, type Clock, pause } from '../base/index.ts';
import type { NodeStore } from '../blocker/index.ts';
import { decodeStatusRecord, type StatusRecord } from '../cluster/status-records/status-record.ts';
import { WATCH_MS } from '../cluster/status-records/status-recorder.ts';

/** Status records by node name. Null for a node that has never written one. */
export type StatusRecords = ReadonlyMap<string, StatusRecord | null>;

export async function readStatusRecords(store: NodeStore, nodes: readonly string[]): Promise<StatusRecords> {
  const statusRecords = new Map<string, StatusRecord | null>();
  for (const node of nodes) {
    const bytes = await store.readStatusRecord(node);
    statusRecords.set(node, bytes === null ? null : decodeStatusRecord(bytes, node));
  }
  return statusRecords;
}

/**
 * Rejects with `in-use` if any of the nodes is running. A paused node is not detected, but it exits when it resumes.
 */
export async function checkAllStopped(store: NodeStore, statusRecords: StatusRecords, clock: Clock): Promise<void> {
  const unresponsive = [...statusRecords.values()].filter(
    (record) => record !== null && !record.stopped,
  ) as StatusRecord[];
  if (unresponsive.length === 0) return;
  await pause(clock, WATCH_MS);
  const later = await readStatusRecords(
    store,
    unresponsive.map(({ node }) => node),
  );
  const running = unresponsive.filter(({ node, writes }) => later.get(node)?.writes !== writes).map(({ node }) => node);
  if (running.length === 0) return;
  throw new ArchipelagoError(
    'in-use',
    `${running.join(' and ')} ${running.length === 1 ? 'is' : 'are'} still running: ` +
      'all nodes must be stopped before a recovery',
    {
      hint:
        'if a majority of the nodes can still run, start them instead; ' +
        'otherwise stop all nodes and recover the most up-to-date one',
    },
  );
}
