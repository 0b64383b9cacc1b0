/** A cluster on the swept store, and the checks of its results. */

import { ArchipelagoError } from '../../src/base/index.ts';
import { Violation } from '../checkers/checker.ts';
import { useTinyLeaves } from '../sim/aging.ts';
import type { RegistryState } from '../sim/model/cluster/registry-log.ts';
import { ALLOWANCES, type AllowanceName, type Circumstances } from './allowances.ts';
import { Client } from './client.ts';
import { SweptCluster } from './cluster.ts';
import { type Contents, noContents } from './contents.ts';
import { FEATURES, type Phase } from './features.ts';
import { REFUSED, type Reading, readAsClient, readAsRecovery } from './reads.ts';
import type { StoreImage, SweptStore } from './store.ts';

/** A cluster whose nodes do not run. */
export interface SavedCluster {
  readonly image: StoreImage;
  readonly registry: RegistryState;
  readonly contents: Contents;
}

export class Trial {
  readonly cluster: SweptCluster;
  readonly client: Client;
  /** Set while an object is damaged. Only then may a request fail. */
  isDamaged = false;
  circumstances: Circumstances | null = null;
  /** The requests that have failed because of the damage, with their errors. */
  readonly errors: string[] = [];
  readonly allowances = new Set<AllowanceName>();
  private readonly store: SweptStore;

  /** The store must have the image of `saved`, or be empty without one. */
  constructor(store: SweptStore, saved: SavedCluster | null) {
    this.store = store;
    this.cluster = new SweptCluster(store, saved?.registry ?? null);
    this.cluster.onNode = ({ data }) => useTinyLeaves(data.services.volumes);
    this.client = new Client(this.cluster, saved === null ? noContents() : structuredClone(saved.contents));
  }

  get isRunning(): boolean {
    return this.cluster.nodes.size > 0;
  }

  async save(): Promise<SavedCluster> {
    return {
      image: await this.store.save(),
      registry: this.cluster.log.last,
      contents: structuredClone(this.client.contents),
    };
  }

  async run(phase: Phase): Promise<void> {
    for (const [name, feature] of Object.entries(FEATURES))
      await this.attempt(`using ${name}`, async () => feature[phase]?.(this.client));
  }

  /** Releases everything that the nodes own, as a clean stop does, and stops them. */
  async stop(): Promise<void> {
    const { cluster } = this;
    for (const { data } of cluster.nodes.values()) {
      for (const { id } of await data.channel.request('owned', {})) {
        await this.attempt(`releasing ${id}`, () => cluster.until(data.channel.request('release', { id })));
      }
    }
    await cluster.killAll();
  }

  /** Starts the nodes if none runs, then reads everything or runs garbage collection, in the given order. */
  async inspect(...steps: ('read' | 'collect')[]): Promise<void> {
    const { cluster, client } = this;
    if (!this.isRunning) await this.start();
    if (!this.isRunning) return;
    // First, because the node soon replaces the registry backup.
    this.judge(await readAsRecovery(cluster.storeOf(cluster.node.name)));
    for (const step of steps) {
      if (step === 'read') this.judge(await readAsClient(client));
      else {
        await this.attempt('a scoped GC cycle', () => client.collectRemovals());
        await this.attempt('garbage collection', () => client.collect());
      }
    }
  }

  private async start(): Promise<void> {
    // A node that finds no superblock reports that there is no store, and exits.
    const refused = (error: unknown) => this.judgeFailure('the start', error, ['internal']);
    for (const { name } of this.cluster.log.registry.nodes()) await this.cluster.start(name).catch(refused);
  }

  async attempt(what: string, request: () => Promise<unknown>): Promise<void> {
    await request().catch((error: unknown) => this.judgeFailure(what, error));
  }

  private judge(readings: readonly Reading[]): void {
    for (const reading of readings) {
      const { item, result, expected } = reading;
      if (result.status === 'rejected')
        this.judgeFailure(`reading ${item}`, result.reason, item === 'the incarnation' ? ['internal'] : undefined);
      else if (result.value === REFUSED)
        this.judgeFailure(`reading ${item}`, new ArchipelagoError('corrupt', 'it is missing or unreadable'));
      else if (!expected(this.client.contents).includes(result.value)) this.judgeWrongValue(reading, result.value);
    }
  }

  /** A client treats `not-found` as proof that the item does not exist, and `internal` is a bug. */
  private judgeFailure(what: string, error: unknown, wrongCodes = ['not-found', 'internal']): void {
    if (!(error instanceof ArchipelagoError)) throw error;
    const text = `${what} fails with ${error.code}: ${error.message}`;
    if (!this.isDamaged) throw new Violation('intact-after-repair', `after the repair, ${text}`);
    if (wrongCodes.includes(error.code)) throw new Violation('correct-or-error', text);
    this.errors.push(text);
  }

  private judgeWrongValue(reading: Reading, found: string | number | boolean): void {
    const { circumstances } = this;
    const names = Object.keys(ALLOWANCES) as AllowanceName[];
    const allowance = circumstances && names.find((name) => ALLOWANCES[name](circumstances, reading, found));
    // Only the loss of a journal's end outlasts the repair: the next owner has continued from there.
    if (allowance && (this.isDamaged || allowance === 'torn journal end')) this.allowances.add(allowance);
    else {
      const text = `${reading.item} is ${found}, not ${reading.expected(this.client.contents).join(' or ')}`;
      throw this.isDamaged
        ? new Violation('correct-or-error', text)
        : new Violation('intact-after-repair', `after the repair, ${text}`);
    }
  }
}
