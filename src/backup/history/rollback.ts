/**
 * A cluster whose disks were rolled back allocates ids again that its backups have used. Its new backups would then
 * precede the old ones in the timeline, so a client that finds such ids has the node skip them.
 */
import type { Output } from '../../api/admin.ts';
import type { AdminStream } from '../../api/client/client.ts';
import type { Input } from '../../api/handlers.ts';
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import { type ClusterContext, PARALLEL_LOOKUPS } from '../context.ts';
import { type Header, readHeader } from '../manifest.ts';
import { listManifestFiles } from '../manifest-files.ts';
import { ArchivedError, hasCode, isUnreadable } from '../target/errors.ts';
import type { Target } from '../target/target.ts';
import { lastIdOf } from './timeline.ts';

/** A single backup must not read every header. */
const RECENT_MANIFESTS = 16;

/** Returns the id that the cluster must pass, if it has not. `headers` must have been read before `nextId`. */
export function findReusedId(headers: readonly Header[], clusterId: string, nextId = Infinity): number | undefined {
  const lastId = lastIdOf(headers.filter((header) => header.clusterId === clusterId));
  return lastId >= nextId ? lastId : undefined;
}

/**
 * Throws for a target that only the original of an unconfirmed recovery has used. `lastId` is that of the cluster's
 * manifests there, or 0. A backup that is older than any new volume records the id just below `firstUnconfirmedId`.
 */
export function refuseOriginalTarget(location: string, lastId: number, firstUnconfirmedId: number | undefined): void {
  if (firstUnconfirmedId === undefined || lastId === 0 || lastId >= firstUnconfirmedId - 1) return;
  const message = `the target ${location} has backups from before the recovery of this cluster, which is not confirmed`;
  throw new ArchipelagoError('conflict', message, {
    hint:
      'if this cluster replaces the original and is no rehearsal, run `archipelago backup confirm` after ' +
      '`gc adopt`; otherwise use a new target',
  });
}

/** Opens the session of a backup. A run's session needs no check, because its first catalog has had one. */
export async function beginInOrder(
  body: Input<'beginBackup'>['body'],
  isOfRun: boolean,
  { client, target }: ClusterContext,
): Promise<AdminStream<Output<'beginBackup'>>> {
  const recent = isOfRun ? [] : await readRecentHeaders(target);
  const session = await client.open('beginBackup', { body });
  const { clusterId, nextVolumeId, snapshot, snapshotName } = session.value;
  const isNew = snapshotName === null && Number(snapshot.id) + 1 === nextVolumeId;
  const others = recent.filter(({ snapshotAt }) => snapshotAt !== snapshot.createdAt);
  const lastKnownId = findReusedId(others, clusterId, isNew ? Number(snapshot.id) : nextVolumeId);
  if (lastKnownId === undefined) return session;
  session.close();
  return client.open('beginBackup', { body: { ...body, lastKnownId } });
}

async function readRecentHeaders(target: Target): Promise<Header[]> {
  const files: { id: string; writtenMs: number }[] = [];
  await forEachBounded(await listManifestFiles(target), PARALLEL_LOOKUPS, async ({ id, stat }) =>
    // A file without a status counts as old.
    files.push({ id, writtenMs: (await stat().catch(ignoreUnusable))?.modifiedAtMs ?? 0 }),
  );
  const recent = files.sort((a, b) => a.writtenMs - b.writtenMs).slice(-RECENT_MANIFESTS);
  const headers = await Promise.all(recent.map(({ id }) => readHeader(target, id).catch(ignoreUnusable)));
  return headers.filter((header) => header !== null);
}

/** A damaged or archived manifest must not prevent a backup. Any other error could hide a rollback. */
function ignoreUnusable(error: unknown): null {
  if (error instanceof ArchivedError || isUnreadable(error) || hasCode(error, 'io-error')) return null;
  throw error;
}
