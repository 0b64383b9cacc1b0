/**
 * Imports. The client writes a hidden volume through NBD, and then finishes the import. If the job is cancelled before
 * that, it removes the volume. If the node stops first, its next start does.
 */

import type { Output, VolumeView } from '../../api/admin.ts';
import type { Input, Stream } from '../../api/handlers.ts';
import { type Job, onAbort, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, type LivenessEpoch, type VolumeId } from '../../base/index.ts';
import { type ClusterAccess, RETRY_MS } from '../../cluster/cluster-access.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { unixNbdUri } from '../../nbd/uri.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { cleanUpInBackground, retryCleanup } from './cleanup.ts';
import { disconnectClients } from './clients.ts';
import { createVolume } from './handlers.ts';
import { viewVolume } from './lists.ts';
import { removeRecord } from './removing.ts';
import { giveName } from './reserved-names.ts';
import { volumeView } from './views.ts';

/** The client of a cancelled import may still be attached for a moment. */
const REMOVE_TIMEOUT_MS = 120_000;

interface OpenImport {
  readonly id: VolumeId;
  /** The publication in flight. Its outcome decides whether the volume stays, even if the job is cancelled. */
  finishing: Promise<unknown> | null;
  readonly job: Job<void>;
  end(): void;
}

export class Imports {
  private readonly cluster: ClusterAccess;
  private readonly config: NodeConfig;
  private readonly open = new Map<string, OpenImport>();
  /** The names whose creation is in flight. */
  private readonly creating = new Set<string>();
  private isSweepDue = false;

  constructor(cluster: ClusterAccess, config: NodeConfig) {
    this.cluster = cluster;
    this.config = config;
  }

  begin(body: Input<'createVolume'>['body'], kind = 'import'): Promise<Stream<Output<'beginImport'>>> {
    return this.beginWith(body.name, kind, (importer) =>
      giveName(this.cluster, body, () => createVolume(this.cluster, body, importer)),
    );
  }

  /** `create` must propose a volume with this name and importer. */
  async beginWith(
    name: string,
    kind: string,
    create: (importer: { node: string; livenessEpoch: LivenessEpoch }) => Promise<VolumeRecord>,
  ): Promise<Stream<Output<'beginImport'>>> {
    const { cluster } = this;
    if (this.isInProgress(name)) throw new ArchipelagoError('exists', `an import of '${name}' is already in progress`);
    const importer = { node: cluster.node, livenessEpoch: cluster.livenessEpoch() };
    this.creating.add(name);
    const record = await create(importer).catch((error: unknown) => {
      this.creating.delete(name);
      this.removeAbandoned();
      throw error;
    });
    this.creating.delete(name);
    const ended = Promise.withResolvers<void>();
    const job = startJob(kind, name, async ({ signal }) => {
      onAbort(signal, ended.resolve);
      await ended.promise;
      await Promise.allSettled([entry.finishing]);
      this.open.delete(name);
      await this.removeUnfinished(record.id, signal.reason?.code === 'cancelled');
      if (cluster.registry.byId(record.id) === null) signal.throwIfAborted();
    });
    const entry: OpenImport = { id: record.id, finishing: null, job, end: ended.resolve };
    this.open.set(name, entry);
    return { value: { ...volumeView(cluster.registry, record), uri: unixNbdUri(this.config.nbd.socket, name) }, job };
  }

  async finish(name: string): Promise<VolumeView> {
    const { cluster } = this;
    const entry = this.open.get(name);
    if (entry === undefined)
      throw new ArchipelagoError('not-found', `no import of '${name}' is in progress on this node`, {
        hint: 'finish it on the node that started it',
      });
    const view = await this.whileOpen([entry.id], async () => {
      const { id } = await cluster.find(name);
      return viewVolume(cluster, await cluster.propose({ type: 'finishImport', id }));
    });
    entry.end();
    return view;
  }

  /** Runs `publish`, and meanwhile keeps these imports from being removed. */
  async whileOpen<Result>(ids: Iterable<VolumeId>, publish: () => Promise<Result>): Promise<Result> {
    const entries = Array.from(ids, (id) => this.entryOf(id));
    for (const { finishing, job } of entries) {
      if (finishing !== null)
        throw new ArchipelagoError('in-use', `the import of '${job.target}' is already being finished`);
      job.signal.throwIfAborted();
    }
    const finishing = publish();
    for (const entry of entries) entry.finishing = finishing;
    try {
      return await finishing;
    } finally {
      for (const entry of entries) entry.finishing = null;
    }
  }

  /** Resolves when all that is still hidden was removed. */
  end(id: VolumeId): Promise<void> {
    const entry = this.entryOf(id);
    entry.end();
    return entry.job.result;
  }

  private entryOf(id: VolumeId): OpenImport {
    for (const entry of this.open.values()) if (entry.id === id) return entry;
    throw new ArchipelagoError('not-found', `no import of id:${id} is in progress on this node`);
  }

  private isInProgress(name: string): boolean {
    return this.open.has(name) || this.creating.has(name);
  }

  /** A creation that has timed out may commit nevertheless, and its hidden volume would keep the name. */
  private removeAbandoned(): void {
    const { cluster } = this;
    const { registry } = cluster;
    if (this.isSweepDue) return;
    this.isSweepDue = true;
    cleanUpInBackground(cluster, async () => {
      await cluster.barrier();
      this.isSweepDue = false;
      const openIds = new Set(Array.from(this.open.values(), ({ id }) => id));
      for (const { id, name, kind, importer, epoch } of registry.byIds(registry.indexes.byNode.ids(cluster.node))) {
        // An import that was ever opened has had a job, which removes it.
        if (kind === 'volume' && importer !== null && epoch === 0 && !openIds.has(id) && !this.creating.has(name))
          this.removeUnfinished(id, false).catch(() => undefined); // The attempts continue in the background.
      }
    });
  }

  private async removeUnfinished(id: VolumeId, isCancelled: boolean): Promise<void> {
    const { cluster } = this;
    const { registry } = cluster;
    await retryCleanup(cluster, { timeoutMs: REMOVE_TIMEOUT_MS, intervalMs: RETRY_MS }, async () => {
      // A `finish` that has timed out may have committed.
      if (registry.byId(id)?.importer) await cluster.barrier();
      const record = registry.byId(id);
      if (record?.importer) {
        await cluster.atNode(cluster.node, 'remove', { id }).catch(async (error: unknown) => {
          // The client may be suspended, or blocked on its source.
          if (isCancelled) await disconnectClients(cluster, record, null);
          throw error;
        });
      }
      // Only now can a staged volume get no further hidden snapshot.
      if (record?.staged || registry.indexes.byOrigin.count(id) > 0) await cluster.barrier();
      for (const snapshot of registry.byIds(registry.indexes.byOrigin.ids(id)))
        if (snapshot.importer !== null) await removeRecord(cluster, snapshot);
    });
  }
}
