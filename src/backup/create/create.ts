/** Backs up a volume or a snapshot. */

import type { BackupView, CreatedBackup } from '../../api/backups/views.ts';
import { damageOfCopy, NO_DAMAGE, readDamage, uncheckedWarning } from '../../api/client/snapshot-damage.ts';
import { ArchipelagoError, freeBuffer, temporaryKindOf, volumeIdIn } from '../../base/index.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import { areProtective } from '../chunks/completeness.ts';
import type { ClusterContext } from '../context.ts';
import { beginInOrder } from '../history/rollback.ts';
import { prepareForBackup } from '../identity.ts';
import { viewOf } from '../manifest.ts';
import { inSession } from '../session.ts';
import { damageFields, damageWarnings } from '../source-damage.ts';
import { targetWarnings } from '../target-warnings.ts';
import { targetKeyOf } from './bases.ts';
import { BaseSnapshot } from './layers/base-snapshot.ts';
import { SnapshotPages } from './layers/snapshot-pages.ts';
import { type LayeredBackup, LayeredSource } from './layers/source.ts';
import { type LayerPlan, planBackup } from './plan.ts';
import { type BackupSource, BackupWriter, ChunkLost } from './writer.ts';

type Session = Awaited<ReturnType<typeof beginInOrder>>;

export interface BackupRequest {
  /** A volume or a snapshot, by name or as `id:42`. */
  readonly volume: string;
  /** Reads all data, even if there is a base. */
  readonly full?: boolean | undefined;
  readonly schedule?: BackupView['schedule'] | undefined;
  /** By default, that of the base. */
  readonly chunkSize?: number | undefined;
  /** The site backup that this one belongs to. */
  readonly run?: string | undefined;
  readonly part?: 'snapshot' | undefined;
  /** Accepts a plain target although the store is encrypted. */
  readonly allowPlain?: boolean | undefined;
  /** Set by a caller that has prepared the target. */
  readonly targetKey?: string | undefined;
  /** Does not look for the base's chunks, unless some are known to be damaged. A later backup must do that. */
  readonly trustsBase?: boolean | undefined;
}

/** A snapshot cannot supply the layers of a base that is removed meanwhile, so the backup then starts again. */
export async function createBackup(request: BackupRequest, context: ClusterContext): Promise<CreatedBackup> {
  const session = await begin(request, context);
  try {
    return await attemptBackup(session, request, context);
  } catch (error) {
    if (!(error instanceof ChunkLost)) throw error;
    const chunks = new ChunkIndex(context.target);
    const again = { ...request, volume: pinSource(request.volume, session), trustsBase: false };
    // The new attempt has a new id, because a prune may have read the first one's pending manifest.
    const next = await begin(again, context).catch((cause: unknown) => {
      const failure = ArchipelagoError.from(cause, 'opening the source').toResponse();
      const message = `the backup of '${session.value.volume}' could not start again after the loss of a chunk`;
      throw ArchipelagoError.fromBody({ ...failure, message: `${message}: ${failure.message}` });
    });
    const backup = await attemptBackup(next, again, { ...context, chunks });
    return {
      ...backup,
      readBytes: backup.readBytes + error.traffic.readBytes,
      transferredBytes: backup.transferredBytes + error.traffic.transferredBytes,
      warnings: [`the backup has started again, because ${error.message}`, ...backup.warnings],
    };
  }
}

async function begin(request: BackupRequest, context: ClusterContext): Promise<Session> {
  const { volume, part } = request;
  const targetKey = request.targetKey ?? (await prepareTarget(request, context));
  return beginInOrder({ volume, targetKey, part }, request.targetKey !== undefined, context);
}

/** Returns the source as `id:42`, because its name may now belong to another volume. */
function pinSource(name: string, { value: { volumeId, snapshot, snapshotName } }: Session): string {
  if (volumeIdIn(name) !== null) return name;
  const isSnapshot = snapshotName !== null || temporaryKindOf({ kind: 'snapshot', name }) === 'backup';
  return `id:${isSnapshot ? snapshot.id : volumeId}`;
}

async function attemptBackup(session: Session, request: BackupRequest, outer: ClusterContext): Promise<CreatedBackup> {
  const { client } = outer;
  const { full, chunkSize, run, part, schedule = null } = request;
  return inSession(session, outer, async (context) => {
    const { id, snapshot } = session.value;
    const warnings = request.targetKey === undefined ? await targetWarnings(outer) : [];
    warnings.push(...(session.value.warnings ?? []));
    // The job of a node has only its result for the warnings of the target.
    const { defects, keyWarnings } = outer.target.identity;
    if (outer.onWarning === undefined) warnings.push(...defects, ...keyWarnings);
    const currentDamage = () => readDamage(client, snapshot.id, context.signal);
    const known = await currentDamage();
    if (known === null) warnings.push(uncheckedWarning(session.value.volume));
    const damage = known ?? NO_DAMAGE;
    const plan = await planBackup({ ...session.value, full, chunkSize, damage }, context, warnings);
    const identity = { snapshotId: snapshot.id, snapshotRoot: snapshot.root, snapshotAt: snapshot.createdAt };
    const source: Omit<BackupSource, 'unchanged' | 'changed'> = {
      header: { ...session.value, ...identity, chunkSize: plan.chunkSize, schedule, run, part },
      read: (offset, length) => context.disk.read(offset, length),
      release: freeBuffer,
      completeHeader: async () => damageFields(damageOfCopy(damage, (await currentDamage()) ?? damage)),
      async confirm() {
        // If the snapshot still exists, garbage collection has deleted none of the blocks that were read.
        await client.request('volumeUri', { name: `id:${snapshot.id}` });
        await context.job.report(true);
      },
    };
    const options = { isSourceDamaged: damage.problem !== null, trustsBase: request.trustsBase === true };
    const { header, ...counts } = await writeBackup({ ...source, ...options }, plan, context, warnings);
    warnings.push(...damageWarnings(header).map((text) => `${text}; see \`archipelago scrub status\``));
    // The node removes the snapshot at once if a concurrent backup has a newer one.
    await context.disk.close();
    await client.request('finishBackup', { id }).catch((error: unknown) => {
      const { message } = ArchipelagoError.from(error, 'finishing');
      warnings.push(`the backup is complete, but its snapshot was not kept as the base of the next one: ${message}`);
    });
    return { ...viewOf(header), ...counts, base: plan.base, warnings };
  });
}

async function writeBackup(
  source: Omit<LayeredBackup, 'plan' | 'pages'>,
  plan: LayerPlan,
  context: ClusterContext,
  warnings: string[],
) {
  const trustsBase =
    source.trustsBase && plan.base !== null && (await areProtective(context.target, [{ header: { id: plan.base } }]));
  const base = new BaseSnapshot(plan.baseExport, context);
  const pages = new SnapshotPages(source.header.size, source.read, (offset, length) => base.read(offset, length));
  const layered = new LayeredSource({ ...source, plan, pages, trustsBase }, context);
  const writer = new BackupWriter(layered, context);
  // A client would keep the node from removing the base.
  const result = await writer.run().finally(() => base.close());
  warnings.push(...writer.warnings);
  return result;
}

/** Returns the key of the target. */
async function prepareTarget({ volume, allowPlain }: BackupRequest, context: ClusterContext): Promise<string> {
  // A mistyped volume name must not leave a new target behind.
  await context.client.request('volumeUri', { name: volume });
  await prepareForBackup(context, { allowPlain });
  return targetKeyOf(context.target);
}
