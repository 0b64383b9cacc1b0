/** Injects network and host faults, one at a time. The seed decides their kind, target and duration. */
import type { Prng } from '../../src/base/index.ts';
import type { Cluster } from '../process/cluster.ts';
import { sleepUntilAborted } from '../process/wait.ts';
import { bridgeAddress, type HostContainer } from './host.ts';

/** From very short to several lease periods. */
const FAULT_MS = [300, 7_000] as const;
/** From an inter-city latency to most of a lease period. */
const DELAYS_MS = [20, 150, 600, 1500];
const LOST_SHARE = 0.15;
const NARROW_KILOBITS = 300;

export interface NemesisOptions {
  readonly cluster: Cluster;
  readonly hosts: ReadonlyMap<string, HostContainer>;
  readonly kinds: readonly FaultKind[];
  /** The volume whose owner some faults target. */
  readonly volume: string;
  readonly setFull: (full: boolean) => Promise<void>;
  /** Configures a stopped host for its new address. */
  readonly readdress: (node: string) => Promise<void>;
  readonly prng: Prng;
  readonly signal: AbortSignal;
}

type Fault = (nemesis: Nemesis) => Promise<void>;

const FAULTS = {
  halves: async (nemesis) => nemesis.isolate(nemesis.any()),
  'one-way': async (nemesis) => {
    const [deaf, other] = nemesis.shuffled();
    await nemesis.cut(other, deaf);
    await nemesis.last();
  },
  bridge: async (nemesis) => {
    const [one, other] = nemesis.shuffled();
    await Promise.all([nemesis.cut(one, other), nemesis.cut(other, one)]);
    await nemesis.last();
  },
  'isolated-leader': async (nemesis) => nemesis.isolate((await nemesis.leader()) ?? nemesis.any()),
  'isolated-owner': async (nemesis) => nemesis.isolate((await nemesis.owner()) ?? nemesis.any()),
  'paused-owner': async (nemesis) => nemesis.pause((await nemesis.owner()) ?? nemesis.any()),
  'paused-host': async (nemesis) => nemesis.pause(nemesis.any()),
  'killed-host': async (nemesis) => nemesis.kill((await nemesis.owner()) ?? nemesis.any(), async () => undefined),
  'moved-host': async (nemesis) => nemesis.kill(nemesis.any(), nemesis.options.readdress),
  lossy: async (nemesis) => {
    await nemesis.host(nemesis.any()).lose(LOST_SHARE);
    await nemesis.last();
  },
  narrow: async (nemesis) => {
    await nemesis.host(nemesis.any()).narrow(NARROW_KILOBITS);
    await nemesis.last();
  },
  delayed: async (nemesis) => {
    const [far, ...others] = nemesis.shuffled();
    const delayMs = DELAYS_MS[nemesis.options.prng.below(DELAYS_MS.length)]!;
    await nemesis
      .host(far)
      .delay(delayMs, [await bridgeAddress(), ...others.map((name) => nemesis.host(name).address)]);
    await nemesis.last();
  },
  'full-store': async ({ options, last }) => {
    await options.setFull(true);
    await last();
    await options.setFull(false);
  },
} satisfies Record<string, Fault>;

export type FaultKind = keyof typeof FAULTS;
export const FAULT_KINDS = Object.keys(FAULTS) as FaultKind[];

export class Nemesis {
  readonly options: NemesisOptions;
  private deck: FaultKind[] = [];

  constructor(options: NemesisOptions) {
    this.options = options;
  }

  /**
   * Injects one fault, and resolves after undoing it. The cluster may still be recovering. Every kind occurs once
   * before any repeats.
   */
  async strike(): Promise<FaultKind> {
    const { kinds, prng } = this.options;
    if (this.deck.length === 0) this.deck = [...kinds];
    const [kind] = this.deck.splice(prng.below(this.deck.length), 1) as [FaultKind];
    await FAULTS[kind](this);
    for (const host of this.options.hosts.values()) await host.mendNetwork();
    return kind;
  }

  host(name: string): HostContainer {
    return this.options.hosts.get(name) as HostContainer;
  }

  any(): string {
    return this.shuffled()[0];
  }

  shuffled(): [string, string, ...string[]] {
    const { cluster, prng } = this.options;
    const left = [...cluster.names];
    return cluster.names.map(() => left.splice(prng.below(left.length), 1)[0] as string) as [
      string,
      string,
      ...string[],
    ];
  }

  leader(): Promise<string | null> {
    const { cluster } = this.options;
    return cluster.leaderOf(cluster.names);
  }

  owner(): Promise<string | null> {
    const { cluster, volume } = this.options;
    return cluster.owner(volume);
  }

  /** Drops the packets from `from` to `to`. */
  cut(from: string, to: string): Promise<void> {
    return this.host(to).ignore(this.host(from));
  }

  readonly last = (): Promise<void> => {
    const { prng, signal } = this.options;
    const [least, most] = FAULT_MS;
    return sleepUntilAborted(least * (most / least) ** Math.sqrt(prng.unit()), signal);
  };

  async isolate(name: string): Promise<void> {
    const others = this.options.cluster.names.filter((other) => other !== name);
    await Promise.all(others.flatMap((other) => [this.cut(name, other), this.cut(other, name)]));
    await this.last();
  }

  async pause(name: string): Promise<void> {
    const { cluster } = this.options;
    cluster.signal(name, 'SIGSTOP');
    await this.last();
    cluster.signal(name, 'SIGCONT');
  }

  async kill(name: string, meanwhile: (name: string) => Promise<void>): Promise<void> {
    const { cluster } = this.options;
    await cluster.kill(name);
    await this.last();
    await meanwhile(name);
    this.host(name).boot();
    await cluster.start(name);
  }
}
