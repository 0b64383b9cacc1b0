/**
 * Pauses and kills the processes of one node at a time. It announces each fault, so that operators can move their
 * volumes and guests to the victim, and have commands in flight when the fault begins.
 */
import { type Prng, retryUntil } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { signalProcess } from '../../../src/daemon/processes.ts';
import type { Cluster } from '../cluster.ts';
import { shuffled } from '../faults.ts';
import { sleep } from '../wait.ts';
import { History } from './history.ts';
import { pick } from './random.ts';

/** A fault begins when this many operators are waiting for it, or after the timeout. */
const WAITING_OPERATORS = 11;
const ANNOUNCEMENT = { clock: systemClock, timeoutMs: 8000, intervalMs: 50 };
/** Operators send their commands at most this long before or after the beginning of a fault. */
export const SPREAD_MS = 150;
/** On a busy machine, a start can outlast the timeout of `Cluster.ready`. */
const RECOVERY = { clock: systemClock, timeoutMs: 120_000, intervalMs: 0, retryOn: () => true };
/** Time for a resumed process to execute its old requests, before the operators access their volumes again. */
const AFTERMATH_MS = 1000;

type Part = 'node' | 'control' | 'data' | 'index';

interface Scene {
  readonly victim: string;
  readonly others: readonly string[];
  signal(signal: 'SIGSTOP' | 'SIGCONT' | 'SIGKILL', part: Part, ...nodes: readonly string[]): void;
  /** Kills the victim, and starts it again. */
  restart(part: 'node' | 'control'): Promise<void>;
  wait(minMs: number, maxMs: number): Promise<void>;
}

type Fault = (scene: Scene) => Promise<void>;

/** By default the pause outlasts the lease, the takeover and several commands at the new owner. */
const pause =
  (part: Part, minMs = 6000, maxMs = 10_000): Fault =>
  async ({ victim, signal, wait }) => {
    signal('SIGSTOP', part, victim);
    await wait(minMs, maxMs);
    signal('SIGCONT', part, victim);
  };

const kill =
  (part: Part): Fault =>
  async ({ victim, signal }) =>
    signal('SIGKILL', part, victim);

/** The node is slow, but usually keeps its lease. */
const stutter: Fault = async (scene) => {
  for (const part of ['data', 'control', 'node'] as const) {
    await pause(part, 1000, 1400)(scene);
    await scene.wait(300, 600);
  }
};

/**
 * The data process stalls between its proposals and their responses. It resumes before its control process, and so
 * continues those commands as a stale owner, while its successors are slow.
 */
const staleOwner: Fault = async ({ victim, others, signal, wait }) => {
  signal('SIGSTOP', 'control', ...others);
  await wait(400, 600);
  signal('SIGSTOP', 'data', victim);
  signal('SIGCONT', 'control', ...others);
  await wait(300, 500);
  signal('SIGSTOP', 'control', victim);
  await wait(3000, 6000);
  signal('SIGSTOP', 'data', ...others);
  signal('SIGCONT', 'data', victim);
  await wait(500, 900);
  signal('SIGCONT', 'data', ...others);
  await wait(1500, 2500);
  signal('SIGCONT', 'control', victim);
};

const FAULTS: Readonly<Record<string, Fault>> = {
  'pause-node': pause('node'),
  'pause-control': pause('control'),
  'pause-data': pause('data'),
  'stale-owner': staleOwner,
  stutter,
  'kill-node': ({ restart }) => restart('node'),
  'kill-control': ({ restart }) => restart('control'),
  'kill-data': kill('data'),
  'pause-then-kill-index': (scene) => pause('index', 500, 2000)(scene).then(() => kill('index')(scene)),
  async 'pause-then-kill-node'({ victim, signal, wait, restart }) {
    signal('SIGSTOP', 'node', victim);
    await wait(500, 4000);
    await restart('node');
  },
};

/** The faults after which a process acts on an outdated state are more frequent. */
const DECK = [...Object.keys(FAULTS), 'pause-data', 'pause-data', 'pause-control', 'stale-owner', 'stale-owner'];

export interface Announcement {
  readonly victim: string;
  /** The operators that have prepared their commands. */
  waiting: number;
  /** Resolves `SPREAD_MS` before the fault begins. */
  readonly imminent: Promise<void>;
  /** Resolves when the victim has recovered. */
  readonly ended: Promise<void>;
}

export class Nemesis {
  readonly history = new History();
  /** The fault that is about to begin. */
  announced: Announcement | null = null;
  /** The node under a fault. */
  victim: string | null = null;
  /** When the last fault was lifted, which precedes its victim's recovery. */
  endedMs = performance.now();
  private readonly cluster: Cluster;
  private readonly prng: Prng;
  /** The rest of the shuffled `DECK`. */
  private deck: string[] = [];

  constructor(cluster: Cluster, prng: Prng) {
    this.cluster = cluster;
    this.prng = prng;
  }

  /** Runs one fault, and waits until all nodes are ready. */
  async strike(): Promise<void> {
    const { cluster, prng } = this;
    if (this.deck.length === 0) this.deck = shuffled(prng, DECK);
    const [name, victim] = [this.deck.pop()!, pick(prng, cluster.names)];
    const [imminent, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const announced = { victim, waiting: 0, imminent: imminent.promise, ended: ended.promise };
    this.announced = announced;
    await retryUntil(ANNOUNCEMENT, () => announced.waiting >= WAITING_OPERATORS);
    this.announced = null;
    imminent.resolve();
    await sleep(SPREAD_MS);
    this.victim = victim;
    try {
      await FAULTS[name]!(this.scene(name, victim));
      this.endedMs = performance.now();
      await sleep(AFTERMATH_MS);
      await retryUntil(RECOVERY, () => cluster.ready());
      this.history.add(`*** ${name}: all nodes are ready`);
    } finally {
      this.victim = null;
      ended.resolve();
    }
  }

  private scene(name: string, victim: string): Scene {
    const { cluster, prng, history } = this;
    const wait = (minMs: number, maxMs: number) => sleep(minMs + prng.below(maxMs - minMs));
    return {
      victim,
      others: cluster.names.filter((node) => node !== victim),
      wait,
      signal: (signal, part, ...nodes) => {
        history.add(`*** ${name}: ${signal} ${part} ${nodes.join(' ')}`);
        for (const node of nodes) this.signal(signal, part, node);
      },
      async restart(part) {
        history.add(`*** ${name}: SIGKILL ${part} ${victim}`);
        await (part === 'node' ? cluster.kill(victim) : cluster.killControl(victim));
        await wait(0, 3000);
        await cluster.start(victim);
      },
    };
  }

  private signal(signal: NodeJS.Signals, part: Part, node: string): void {
    const { cluster } = this;
    if (part === 'node') cluster.signal(node, signal);
    else if (part === 'control') cluster.signalControl(node, signal);
    else {
      const pid = part === 'data' ? cluster.dataPid(node) : cluster.indexPid(node);
      if (pid !== null) signalProcess(pid, signal);
    }
  }
}
