/** The backup routes of a node over buffers, with a real NBD server. */

import { MemoryFiles } from '../../chaos/fixtures/memory-target.ts';
import type { Output } from '../../src/api/admin.ts';
import type { AdminClient } from '../../src/api/client/client.ts';
import { NO_DAMAGE } from '../../src/api/client/snapshot-damage.ts';
import type { ClusterContext } from '../../src/backup/context.ts';
import { type BackupRequest, createBackup } from '../../src/backup/create/create.ts';
import { restoreBackup } from '../../src/backup/restore.ts';
import { randomId } from '../../src/backup/target/format.ts';
import { isZero } from '../../src/base/index.ts';
import { RamVolume } from '../gateway/nbd/ram-device.ts';
import { serve } from '../gateway/nbd/support.ts';
import { contextOf } from './support.ts';

export type Session = Output<'beginBackup'>;

export const BLOCK_BYTES = 64 * 1024;
const TIME = '2026-01-31T12:00:00.000Z';

const SETTINGS: Session['settings'] = {
  ...{ createdAt: TIME, accountId: null, limits: null, protected: false },
  ...{ access: [], image: null, restoredFrom: null, ancestorIds: [] },
};

export function sessionOf(snapshot: number, fields: Partial<Session> & { size: number }): Session {
  return {
    ...{ id: randomId(), clusterId: 'c', createdAt: TIME, volume: 'disk', volumeId: '9', labels: {}, uri: '' },
    ...{ blockSize: BLOCK_BYTES, blocks: 1, bases: [], relatives: [], usesLayers: true },
    ...{ nextVolumeId: snapshot + 100, snapshotName: null, group: null, settings: SETTINGS },
    snapshot: { id: String(snapshot), root: `1/${snapshot}/0`, createdAt: TIME },
    ...fields,
  };
}

/** Returns one changed block for each page. A block that is only cut or extended has the same map entry. */
function diff(from: Buffer, to: Buffer, start: number): Output<'backupExtents'> {
  for (let offset = start; offset < to.length; offset += BLOCK_BYTES) {
    const block = to.subarray(offset, offset + BLOCK_BYTES);
    if (!Buffer.concat([from.subarray(offset)], block.length).equals(block))
      return { extents: [{ offset, length: block.length, zero: isZero(block) }], next: offset + BLOCK_BYTES };
  }
  return { extents: [], next: null };
}

export async function startNode() {
  const { directory, uri } = await serve({});
  const snapshots: Buffer[] = [];
  let session: Session;
  let bases: Session['bases'] = [];
  const exportDisk = (size: number) => directory.volumes.set('disk', new RamVolume(size)).get('disk')!;
  /** A test replaces a route to inject a fault. */
  const routes = {
    identity: () => ({}),
    volumeUri(_: { name: string }) {},
    reportProgress(_: { body: { complete: boolean } }) {},
    jobInfo() {},
    snapshotDamage: () => NO_DAMAGE,
    listVolumes: () => [],
    listSchedules: () => [],
    volumeInfo: () => ({ kind: 'volume' }),
    beginBackup() {
      const image = snapshots.at(-1)!;
      exportDisk(image.length).bytes.set(image);
      session = sessionOf(snapshots.length - 1, { size: image.length, bases, uri: uri('disk') });
      return session;
    },
    backupExtents: ({ query }: { query: { base?: string; start: number } }) =>
      diff(snapshots[Number(query.base)] ?? Buffer.alloc(0), snapshots.at(-1)!, query.start),
    finishBackup({ id }: { id: string }) {
      // The base has no export, so a backup reads whole chunks.
      bases = [{ backup: id, snapshot: session.snapshot, uri: uri('base') }];
    },
    beginRestore({ body }: { body: { size: number } }) {
      exportDisk(body.size);
      return { id: '1', uri: uri('disk') };
    },
    publishRestore: () => [directory.volumes.get('disk')],
    endRestore() {},
  };
  const calls: string[] = [];
  const lost = new AbortController();
  const request = async (route: keyof typeof routes, input: never) => {
    calls.push(route);
    return routes[route](input);
  };
  const open = async (...call: Parameters<typeof request>) => ({
    value: await request(...call),
    jobId: 'job',
    lost: lost.signal,
    close: () => calls.push('close'),
  });
  const memory = new MemoryFiles();
  const client = { request, open } as unknown as AdminClient;
  const context: ClusterContext = { ...contextOf(memory.connect()), client };
  return {
    ...{ routes, calls, lost, context, files: memory.files },
    backUp(image: Buffer, options: Partial<BackupRequest> = {}) {
      snapshots.push(image);
      return createBackup({ volume: 'disk', ...options }, context);
    },
    restore: async (id: string, acceptLoss = false) =>
      (await restoreBackup({ id, name: 'copy', acceptLoss }, context)) as unknown as RamVolume,
  };
}
