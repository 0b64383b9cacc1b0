/** Finds the links of one process that stay down although they are needed and their peers have leases. */
import { MAX_AFFECTED } from '../../api/health/health.ts';
import type { NodeRecord } from '../../registry/index.ts';

/** Outlasts a fallback dial, and the 10 s for which an unused link counts as needed after its connection was lost. */
const DOWN_SAMPLES = 8;

export interface PeerRecords {
  node(name: string): Pick<NodeRecord, 'alive' | 'livenessEpoch'> | null;
}

export class LinkWatch {
  private readonly registry: PeerRecords;
  private outages = new Map<string, { readonly livenessEpoch: number; readonly samples: number }>();

  constructor(registry: PeerRecords) {
    this.registry = registry;
  }

  /** Must be called every `SAMPLE_MS`. A peer that has restarted or regained its lease gets a new grace period. */
  sample(disconnected: readonly string[]): void {
    const previous = this.outages;
    this.outages = new Map();
    for (const peer of disconnected) {
      const record = this.registry.node(peer);
      if (!record?.alive) continue;
      const { livenessEpoch } = record;
      const outage = previous.get(peer);
      const samples = outage?.livenessEpoch === livenessEpoch ? outage.samples + 1 : 1;
      this.outages.set(peer, { livenessEpoch, samples });
    }
  }

  get unreachablePeers(): string[] {
    const peers = [...this.outages].flatMap(([peer, { samples }]) => (samples >= DOWN_SAMPLES ? peer : []));
    return peers.sort().slice(0, MAX_AFFECTED);
  }
}
