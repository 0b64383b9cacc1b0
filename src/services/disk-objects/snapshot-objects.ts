/**
 * Serves snapshots as objects in a virtual container. Each account sees its own snapshots, and an operator's own
 * account shows those of the whole cluster.
 */

import type { BlockStore } from '../../blocker/index.ts';
import { type GatewayControlMethods, SNAPSHOTS_PER_PAGE, type SnapshotRow } from '../../cluster/objects-methods.ts';
import type { PageCache } from '../../mapper/index.ts';
import type { Identity, StoredObject, VirtualContainers } from '../../objects/index.ts';
import { type ListedContainer, type ListedObject, snapshotTag } from '../../objects/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { type KnownDamage, readSnapshot } from '../../volume/index.ts';
import { SNAPSHOTS_BUCKET } from '../accounts/snapshots.ts';

const CONTENT_TYPE = 'application/octet-stream';

export interface SnapshotObjectsOptions {
  readonly blockStore: BlockStore;
  readonly pageCache: PageCache;
  readonly knownDamage?: KnownDamage;
  /** Calls the control process. */
  readonly call: Caller<GatewayControlMethods>;
}

export class SnapshotObjects implements VirtualContainers {
  private readonly options: SnapshotObjectsOptions;

  constructor(options: SnapshotObjectsOptions) {
    this.options = options;
  }

  has(container: string): boolean {
    return container === SNAPSHOTS_BUCKET;
  }

  async containers(account: string, reader: Identity): Promise<ListedContainer[]> {
    const totals = await this.options.call('snapshotTotals', { account: visibleAccount(account, reader) });
    return [{ name: SNAPSHOTS_BUCKET, ...totals }];
  }

  async objects(account: string, container: string, reader: Identity): Promise<ListedObject[] | null> {
    return container === SNAPSHOTS_BUCKET ? this.snapshots(account, reader) : null;
  }

  async object(account: string, container: string, name: string, reader: Identity): Promise<StoredObject | null> {
    if (container !== SNAPSHOTS_BUCKET) return null;
    const record = await this.options.call('snapshot', { account: visibleAccount(account, reader), name });
    if (record === null) return null;
    return {
      ...objectOf(record),
      hasMd5: false,
      snapshotId: record.id,
      snapshotMap: record,
      read: (start, end) => readSnapshot(record, this.options, start, end),
    };
  }

  private async snapshots(account: string, reader: Identity): Promise<ListedObject[]> {
    const rows: SnapshotRow[] = [];
    for (let isComplete = false; !isComplete; ) {
      const after = rows.at(-1)?.name ?? '';
      const page = await this.options.call('snapshots', { account: visibleAccount(account, reader), after });
      rows.push(...page);
      isComplete = page.length < SNAPSHOTS_PER_PAGE;
    }
    return rows.map(objectOf).sort((a, b) => Buffer.compare(Buffer.from(a.name), Buffer.from(b.name)));
  }
}

/** Returns the account whose snapshots are shown, or null for all accounts. */
function visibleAccount(account: string, reader: Identity): string | null {
  return reader.isOperator && reader.account === account ? null : account;
}

function objectOf({ id, name, sizeBytes, createdAt, class: className }: SnapshotRow): ListedObject {
  return {
    name,
    bytes: sizeBytes,
    etag: snapshotTag(id),
    contentType: CONTENT_TYPE,
    modifiedAtMs: Date.parse(createdAt),
    ...(className && { class: className }),
  };
}
