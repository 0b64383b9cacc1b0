/** Performs a run of the whole site in this process. */

import type { SiteBackup, SiteBackupRequest } from '../../api/backups/site.ts';
import type { CreatedBackup } from '../../api/backups/views.ts';
import { ArchipelagoError, assert, type Clock } from '../../base/index.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import type { ClusterContext } from '../context.ts';
import { targetKeyOf } from '../create/bases.ts';
import { PARALLEL_VOLUMES } from '../create/batch.ts';
import { type BackupRequest, createBackup } from '../create/create.ts';
import { prepareForBackup } from '../identity.ts';
import { stepsOf } from '../steps.ts';
import { notATarget } from '../target/errors.ts';
import { randomId } from '../target/format.ts';
import { targetWarnings } from '../target-warnings.ts';
import { type CatalogStep, driveRun, type GroupOutcome, pendingGroup, type RunExecutor } from './driver.ts';
import { omissionsOfBackup } from './omissions.ts';
import { beginRun, finishRun, nameFailures } from './run.ts';

type Options = Pick<BackupRequest, 'full' | 'chunkSize' | 'targetKey'> & { readonly run: string };

export async function createSiteBackup(request: SiteBackupRequest, context: ClusterContext): Promise<SiteBackup> {
  const { full, chunkSize, parallel = PARALLEL_VOLUMES } = request;
  await prepareForBackup(context, { allowPlain: request.allowPlain });
  const ofTarget = await targetWarnings(context);
  const options = { full, chunkSize, run: randomId(), targetKey: await targetKeyOf(context.target) };
  const executor = new LocalExecutor(options, parallel, context);
  const ofCatalogs = (await driveRun(executor)) ?? [];
  const { groups, starts, backups, end } = executor;
  assert(end !== null, 'a run that was not cancelled has its last catalog');
  const ofVolumes = groups.flatMap(({ errors }) =>
    Array.from(errors, ([id, error]) => ({ volume: `id:${id}`, error })),
  );
  const failures = [...(await nameFailures(ofVolumes, context)), ...ofCatalogs];
  const total = (count: 'readBytes' | 'transferredBytes') =>
    [...starts, ...backups, end].reduce((bytes, each) => bytes + each[count], 0);
  return {
    ok: failures.length === 0,
    run: end.run,
    backups,
    objects: end.objects,
    readBytes: total('readBytes'),
    transferredBytes: total('transferredBytes'),
    failures,
    omitted: omissionsOfBackup(end.catalog, end.objects),
    warnings: [...new Set([...ofTarget, ...[...starts, ...backups].flatMap(({ warnings }) => warnings)])],
  };
}

/** Each volume, given by its id, is a group of its own. */
class LocalExecutor implements RunExecutor<string> {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly parallel: number;
  groups: GroupOutcome<string>[] = [];
  readonly starts: Awaited<ReturnType<typeof beginRun>>[] = [];
  readonly backups: CreatedBackup[] = [];
  end: Awaited<ReturnType<typeof finishRun>> | null = null;
  private readonly options: Options;
  private readonly step: () => ClusterContext;

  constructor(options: Options, parallel: number, context: ClusterContext) {
    this.clock = context.clock;
    this.signal = context.signal;
    this.parallel = parallel;
    this.options = options;
    this.step = stepsOf({ ...context, chunks: new ChunkIndex(context.target) });
  }

  async writeCatalog(step: CatalogStep) {
    const { run: id, ...options } = this.options;
    const request = { ...options, id, schedule: null, isWholeSite: true };
    if (step === 'finishCatalog') {
      this.end = await finishRun(request, this.step());
      return this.end.failures;
    }
    const start = await beginRun(request, this.step());
    if (this.starts.length === 0)
      this.groups = start.catalog.volumes.flatMap(({ id, kind }) => (kind === 'volume' ? pendingGroup([id]) : []));
    this.starts.push(start);
    return start.failures;
  }

  async backUp([id]: readonly string[]) {
    const context = this.step();
    try {
      this.backups.push(await createBackup({ ...this.options, volume: `id:${id}` }, context));
      return [null];
    } catch (error) {
      this.signal.throwIfAborted();
      // Each remaining volume would wait for the target again.
      if ((await context.target.identity.read()) === null) throw notATarget(context.target);
      return [ArchipelagoError.from(error, `backing up id:${id}`).toBody()];
    }
  }

  existing(ids: readonly string[]): Promise<readonly string[]> {
    const { client, signal } = this.step();
    return client.request('listVolumes', { query: { ids: ids.join(), fields: 'id' } }, { signal }).then(
      (volumes) => volumes.map(({ id }) => id),
      // The election that has failed the backup can also fail this request.
      () => ids,
    );
  }
}
