/**
 * Volumes as the admin API shows them, one or many: the registry's records with what all nodes that answer know of
 * them.
 */

import type { ListRequest, VolumeView } from '../../../api/admin.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import type { Registry, VolumeRecord } from '../../../registry/index.ts';
import type { VolumeStats } from '../../../volume/index.ts';
import type { Answer, Given, NodeMethods } from '../../protocol.ts';
import { type GatheredStats, gatherStats, UNKNOWN, volumeView } from './volume-views.ts';

/** There may be ten thousand volumes to look at. */
const STORE_TIMEOUT_MS = 10_000;

export interface VolumeListsOptions {
  readonly node: string;
  readonly registry: Registry;
  readonly members: () => readonly string[];
  /** Null for a node that does not answer in time. */
  readonly ask: <Name extends 'stats' | 'storedBlocks'>(
    node: string,
    method: Name,
    parameters: Given<NodeMethods, Name>,
    timeoutMs?: number,
  ) => Promise<Answer<NodeMethods, Name> | null>;
}

export class VolumeLists {
  private readonly options: VolumeListsOptions;

  constructor(options: VolumeListsOptions) {
    this.options = options;
  }

  /** What a page does not show is not asked for. */
  async list({ label, origin, limit, after }: ListRequest): Promise<VolumeView[]> {
    const originId = origin === undefined ? null : this.options.registry.idOf(origin);
    if (origin !== undefined && originId === null) {
      const hint = 'one that was removed is named by its id, as id:42';
      throw new ArchipelagoError('not-found', `there is no volume or snapshot '${origin}'`, { hint });
    }
    const shown: VolumeRecord[] = [];
    for (const record of this.options.registry.volumes(after)) {
      if (shown.length === limit) break;
      const fits =
        (!label || record.labels[label.key] === label.value) && (originId === null || record.originId === originId);
      if (record.importer === null && fits) shown.push(record);
    }
    const stats = await this.gather(shown);
    return shown.map((record) => volumeView(this.options.registry, record, stats));
  }

  async view(record: VolumeRecord): Promise<VolumeView> {
    return volumeView(this.options.registry, record, await this.gather([record]));
  }

  /** What the nodes that answer know of these, and for those that nobody has open, what the store says. */
  private async gather(records: readonly VolumeRecord[]): Promise<GatheredStats> {
    const { node, members, ask } = this.options;
    const ids = records.map(({ id }) => id);
    const answers = ids.length === 0 ? [] : await Promise.all(members().map((member) => ask(member, 'stats', { ids })));
    const known = answers.filter((answer): answer is VolumeStats[] => answer !== null);
    const open = gatherStats(known);
    const closed = records
      .filter(({ id, kind }) => kind === 'volume' && open.get(id)?.blocks == null)
      .map(({ id }) => id);
    if (closed.length === 0) return open;
    const stored = await ask(node, 'storedBlocks', { ids: closed }, STORE_TIMEOUT_MS);
    return gatherStats([...known, stored ?? closed.map((id) => ({ id, clients: 0, blocks: UNKNOWN }))]);
  }
}
