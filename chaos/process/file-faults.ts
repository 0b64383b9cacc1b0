/**
 * Faults of the processes behind object storage: owners of the object index or of volumes, object gateways, and whole
 * nodes.
 */
import type { Prng } from '../../src/base/index.ts';
import { signalProcess } from '../../src/daemon/processes.ts';
import type { Cluster } from './cluster.ts';
import { indexOwner } from './file-service.ts';
import { sleepUntilAborted } from './wait.ts';

const KINDS = [
  'kill-owner',
  'kill-data',
  'kill-gateway',
  'kill-node',
  'kill-index',
  'pause-owner',
  'pause-index',
  'pause-gateway',
] as const;
/** From very short to more than a lease period. */
const OWNER_PAUSE_MS = [100, 8_000] as const;
/** From very short to more than the timeout after which the owner considers a gateway dead. */
const GATEWAY_PAUSE_MS = [100, 75_000] as const;
const GAP_MS = [50, 3_000] as const;

export class FileFaults {
  count = 0;
  private readonly cluster: Cluster;
  private readonly prng: Prng;
  private readonly signal: AbortSignal;
  private deck: (typeof KINDS)[number][] = [];

  constructor(cluster: Cluster, prng: Prng, signal: AbortSignal) {
    this.cluster = cluster;
    this.prng = prng;
    this.signal = signal;
  }

  /** Injects one fault, and resolves when it has ended. Every kind occurs once before any repeats. */
  async next(): Promise<void> {
    const { cluster, prng } = this;
    await this.rest(GAP_MS);
    if (this.signal.aborted) return;
    if (this.deck.length === 0) this.deck = [...KINDS];
    const [kind] = this.deck.splice(prng.below(this.deck.length), 1) as [(typeof KINDS)[number]];
    const any = cluster.names[prng.below(cluster.names.length)] as string;
    const owner = indexOwner(cluster) ?? any;
    this.count++;
    if (kind === 'kill-node') {
      await cluster.kill(owner);
      await cluster.start(owner);
      await cluster.ready();
      return;
    }
    let pid = cluster.dataPid(kind === 'kill-data' ? any : owner);
    if (kind.endsWith('gateway')) pid = cluster.filesPid(any);
    if (kind.endsWith('index')) pid = cluster.indexPid(owner);
    // The process is restarting.
    if (pid === null) return;
    if (kind.startsWith('kill')) signalProcess(pid, 'SIGKILL');
    else await this.pause(pid, kind === 'pause-gateway' ? GATEWAY_PAUSE_MS : OWNER_PAUSE_MS);
  }

  private async pause(pid: number, range: readonly [number, number]): Promise<void> {
    signalProcess(pid, 'SIGSTOP');
    await this.rest(range);
    signalProcess(pid, 'SIGCONT');
  }

  /** Log-uniform. */
  private rest([least, most]: readonly [number, number]): Promise<void> {
    return sleepUntilAborted(least * (most / least) ** this.prng.unit(), this.signal);
  }
}
