/** Finds the links of one process that keep losing their connections, although their peers keep running. */
import { MAX_AFFECTED } from '../../api/health/health.ts';
import type { PeerRecords } from './links.ts';

/** A link flaps if it has lost a connection in this many samples of the window, which lasts two minutes. */
const FLAPS = 4;
const WINDOW_SAMPLES = 60;

interface LossHistory {
  readonly livenessEpoch: number;
  readonly losses: number;
  /** The numbers of the samples in the window that had a new loss. */
  readonly flaps: readonly number[];
}

export class FlapWatch {
  private readonly registry: PeerRecords;
  private histories = new Map<string, LossHistory>();
  private samples = 0;

  constructor(registry: PeerRecords) {
    this.registry = registry;
  }

  /** Must be called every `SAMPLE_MS`, with the total losses by peer. The restart of a peer clears its history. */
  sample(totals: readonly [string, number][]): void {
    const previous = this.histories;
    this.histories = new Map();
    this.samples++;
    for (const [peer, losses] of totals) {
      const livenessEpoch = this.registry.node(peer)?.livenessEpoch;
      if (livenessEpoch === undefined) continue;
      const history = previous.get(peer);
      const earlier = history?.livenessEpoch === livenessEpoch ? history.flaps : [];
      const flaps = earlier.filter((sample) => sample > this.samples - WINDOW_SAMPLES);
      if (losses > (history?.losses ?? 0)) flaps.push(this.samples);
      this.histories.set(peer, { livenessEpoch, losses, flaps });
    }
  }

  get flappingPeers(): string[] {
    const peers = [...this.histories].flatMap(([peer, { flaps }]) => (flaps.length >= FLAPS ? peer : []));
    return peers.sort().slice(0, MAX_AFFECTED);
  }
}
