/** Compares the cluster with an operator's model. */
import { isDeepStrictEqual } from 'node:util';
import type { VolumeView } from '../../../src/api/admin.ts';
import { retryUntil } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { command } from './commands.ts';
import { withGuest } from './guest.ts';
import { LABEL, type Subject, type Volume, VolumeViolation } from './model.ts';
import type { Operator } from './operator.ts';

/** How long the cluster may take to remove the temporary snapshot of an export. */
const CLEANUP = { clock: systemClock, timeoutMs: 20_000, intervalMs: 1000 };
/** Marks the snapshot that the cluster keeps as the base of the next backup. */
const BACKUP_BASE = '@archipelago-backup-';

export function expectEqual(subject: Subject, what: string, actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected))
    throw new VolumeViolation('state', subject, `${what}: ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`);
}

export function checkView(volume: Volume, view: VolumeView): void {
  const { id, name, kind, content, label, iops, isProtected } = volume;
  expectEqual(
    volume,
    'id, name, kind, size, label, IOPS limit and protection',
    [view.id, view.name, view.kind, view.size, view.labels[LABEL], view.limits?.iops ?? 0, view.protected ?? false],
    [id, name, kind, content.sizeBytes, label, iops, isProtected],
  );
}

/** Checks the record of a volume or snapshot, and all its bytes through each of the nodes. */
export async function verify(operator: Operator, volume: Volume, nodes = operator.healthyNodes()): Promise<void> {
  checkView(volume, await command(operator, volume, 'volumeInfo', { name: volume.name }));
  for (const node of nodes) await withGuest(operator, volume, (guest) => guest.readAll(), node);
}

/** Checks everything that an operator has, through every node, and that it has nothing else. */
export async function audit(operator: Operator): Promise<void> {
  const query = { search: `${operator.name}-` };
  for (const [subject, content] of operator.doubtful) {
    const view = (await command(operator, subject, 'listVolumes', { query })).find(({ name }) => name === subject.name);
    if (view !== undefined) operator.add(subject, view, content, null);
  }
  operator.doubtful.clear();
  for (const volume of operator.volumes) await verify(operator, volume, [...operator.site.cluster.names]);
  const expected = [...operator.volumes].map(({ name }) => name).sort();
  let listed: string[] = [];
  await retryUntil(CLEANUP, async () => {
    const views = await command(operator, operator, 'listVolumes', { query });
    listed = views.map(({ name }) => name).filter((name) => !name.includes(BACKUP_BASE));
    return isDeepStrictEqual(listed.sort(), expected);
  });
  expectEqual(operator, 'the volumes and snapshots', listed, expected);
  const trashed = await command(operator, operator, 'listTrash', { query });
  // Each revert and shrink leaves the former state there.
  const unexpected = trashed.filter(({ name }) => !/@before-(revert|shrink)-/.test(name));
  expectEqual(operator, 'the trash', unexpected, []);
}
