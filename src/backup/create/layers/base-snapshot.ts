/** Reads the snapshot of a base, only to compare pages. Without it, a backup merely sends more of them. */
import { readDamage } from '../../../api/client/snapshot-damage.ts';
import { NbdClient } from '../../../nbd/client.ts';
import type { ClusterContext } from '../../context.ts';
import type { Header } from '../../manifest.ts';
import { equalsBackup } from '../../source-damage.ts';

export interface BaseExport {
  readonly header: Header;
  readonly snapshotId: string;
  readonly uri: string;
}

export class BaseSnapshot {
  private readonly base: BaseExport | null;
  private readonly context: ClusterContext;
  private connection: Promise<NbdClient | null> | null = null;

  constructor(base: BaseExport | null, context: ClusterContext) {
    this.base = base;
    this.context = context;
  }

  /** Returns null on any error. The backup then stores whole chunks. */
  async read(offsetBytes: number, lengthBytes: number): Promise<Uint8Array | null> {
    // The snapshot may have been removed.
    this.connection ??= this.connect().catch(() => null);
    const disk = await this.connection;
    if (disk === null || offsetBytes + lengthBytes > disk.sizeBytes) return null;
    // The snapshot may be damaged.
    return disk.read(offsetBytes, lengthBytes).catch(() => null);
  }

  async close(): Promise<void> {
    await (await this.connection)?.close();
  }

  private async connect(): Promise<NbdClient | null> {
    const { client, signal } = this.context;
    if (this.base === null) return null;
    const { header, snapshotId, uri } = this.base;
    return equalsBackup(header, await readDamage(client, snapshotId, signal))
      ? NbdClient.connect(uri, { signal })
      : null;
  }
}
