/** One randomized run of the ownership scenario: nodes, guests that share a volume, and all checkers. */

import { type ArchipelagoError, Prng } from '../../../../src/base/index.ts';
import { changes, IO_FLUSH, IO_READ, IO_WRITE, type IoKind } from '../../../../src/volume/device.ts';
import { Violation } from '../../../checkers/checker.ts';
import { LeasesEndFirst } from '../../../checkers/leases-end-first.ts';
import { SECTOR_BYTES } from '../../../checkers/never-torn-nor-foreign.ts';
import { AgingWatch } from '../../aging.ts';
import { isEncryptedSeed } from '../../encryption.ts';
import { drawLevel } from '../../levels.ts';
import type { Network } from '../../network.ts';
import type { DiskCounts } from '../../raft/disk.ts';
import { insideMap, watchServed, wrap } from '../bugs/bug.ts';
import { BLOCK_BYTES } from '../cluster.ts';
import { writeIn } from '../ledger.ts';
import { Account } from './account.ts';
import { startAging } from './aging.ts';
import type { BugHooks, DataBugTarget } from './bugs/bug.ts';
import { startCacheMoves } from './cache-moves.ts';
import { CacheWatch } from './cache-watch.ts';
import { CachedStore } from './cached-store.ts';
import type { NemesisCounts } from './cluster-nemesis.ts';
import type { ControlProcess } from './control-process.ts';
import { converge, settle } from './convergence.ts';
import type { DataProcess } from './data-process.ts';
import { FAULT_PATTERNS, type FaultPattern } from './fault-patterns.ts';
import { Guest } from './guests.ts';
import { Nemesis } from './nemesis.ts';
import type { SimNode } from './node.ts';
import { Reverts } from './reverts.ts';
import { drawSetting, forAging, forCaching, forLogging, forPattern } from './setting.ts';
import { SimCluster } from './sim-cluster.ts';
import { Snapshots } from './snapshots.ts';

const VOLUME_BLOCKS = 8;
/** The id of the only volume. */
const VOLUME_ID = 1;

export interface SimulationReport {
  readonly events: number;
  readonly faults: NemesisCounts;
  readonly disk: DiskCounts;
  readonly network: Network['counts'];
  readonly brokenLinks: number;
  readonly epochs: number;
  readonly expirations: number;
  readonly handovers: number;
  readonly elections: number;
  readonly acknowledgedWrites: number;
  readonly flushes: number;
  readonly snapshots: number;
  readonly guestErrors: number;
}

interface OwnershipOptions {
  readonly patterns?: typeof FAULT_PATTERNS;
  readonly level?: number | undefined;
  readonly isAged?: boolean;
  readonly isCached?: boolean;
  readonly isLogged?: boolean;
}

export class OwnershipSimulation extends SimCluster {
  /** The fault pattern, or null for random faults. */
  readonly pattern: FaultPattern | null;
  readonly account: Account;
  readonly snapshots: Snapshots;
  readonly reverts: Reverts;
  readonly agingWatch = new AgingWatch();
  readonly cacheWatch = new CacheWatch();
  guestsStopped = false;
  /** True while the volume is read back after a power failure or revert. No guest is attached. */
  isSettling = false;
  /** Restricts guests to one kind of I/O, unless null. */
  guestsOnly: 'flush' | 'read' | null = null;
  /** True once locks or open modes may cause writes to be rejected. */
  holdsUsed = false;
  /** True once store errors may reach guests. */
  storeFailed = false;
  flushes = 0;
  guestErrors = 0;
  handovers = 0;
  readonly guests: readonly Guest[];
  private readonly bug: BugHooks | null;
  private readonly leases = new LeasesEndFirst();
  /** A revert raises the feature level from here. */
  private readonly initialLevel: number;
  private terms = 0;

  constructor(
    seed: number,
    bug: BugHooks | null,
    {
      patterns = FAULT_PATTERNS,
      level = drawLevel(new Prng(seed).fork().fork()),
      isAged = false,
      isCached = false,
      isLogged = false,
    }: OwnershipOptions = {},
  ) {
    const random = new Prng(seed);
    const pattern = patterns[seed % patterns.length] ?? null;
    const drawn = { ...drawSetting(random.fork()), isEncrypted: isEncryptedSeed(seed) };
    const setting = pattern === null ? drawn : forPattern(drawn, pattern.guests);
    const varied = isAged ? forAging(setting) : isCached ? forCaching(setting, random.fork()) : setting;
    super(isLogged ? forLogging(varied, random.fork()) : varied, random);
    this.bug = bug;
    this.initialLevel = level;
    this.pattern = pattern;
    this.account = new Account(VOLUME_ID);
    const { guests } = this.setting;
    this.guests = Array.from(
      { length: guests.count },
      (_, at) => new Guest(this, `guest ${at}`, this.pickNode(), this.random.fork()),
    );
    this.snapshots = new Snapshots(this);
    this.reverts = new Reverts(this);
  }

  async run(): Promise<SimulationReport> {
    for (const node of this.nodes) node.start();
    await this.found(this.initialLevel, VOLUME_BLOCKS * BLOCK_BYTES);
    const nemesis = new Nemesis(this, this.random.fork());
    for (const guest of this.guests) guest.start();
    nemesis.start();
    if (this.setting.isAged) startAging(nemesis);
    if (this.setting.cacheBytes) startCacheMoves(nemesis);
    await this.pass(this.setting.faultsMs);
    nemesis.stop();
    await converge(this);
    this.account.ledger.check();
    const { account, disk, diskCounts, network, flushes, guestErrors, handovers, snapshots } = this;
    return {
      events: this.events + disk.operations,
      faults: nemesis.counts,
      disk: diskCounts,
      network: network.counts,
      brokenLinks: [...this.everyPair].reduce((sum, { broken }) => sum + broken, 0),
      epochs: this.leases.epochs,
      expirations: this.leases.expirations,
      handovers,
      elections: this.terms,
      acknowledgedWrites: account.ledger.acknowledgedWrites,
      flushes,
      snapshots: snapshots.taken,
      guestErrors,
    };
  }

  // ---- for the components of the run ----

  pickNode(): SimNode {
    return this.nodes[this.random.below(this.nodes.length)] as SimNode;
  }

  plantData(bugTarget: DataBugTarget): void {
    const { ledger } = this.account;
    ledger.watch(bugTarget);
    if (bugTarget.store instanceof CachedStore) this.cacheWatch.watch(bugTarget.store.diskCache);
    watchServed(bugTarget, (served) => {
      const { epoch, map } = served;
      this.leases.serves(epoch);
      this.agingWatch.watch(served);
      if ('generation' in insideMap(map).options.naming) this.account.takenOver(epoch);
      wrap(served, 'submit', (submit) => (io) => {
        const first = io.offset / SECTOR_BYTES;
        if (changes(io.kind)) this.account.executed(epoch, first, io.kind === IO_WRITE ? writeIn(io.data, first) : 0);
        submit(io);
      });
    });
    this.bug?.data?.(bugTarget);
  }

  plantControl(control: ControlProcess): void {
    this.bug?.control?.(control);
  }

  applied({ registry, raft }: ControlProcess): void {
    this.terms = Math.max(this.terms, raft.status().term);
    this.judge(() =>
      this.leases.applied(registry.nodes(), (name, livenessEpoch) => {
        const { data } = this.node(name);
        return data?.leaseHolds(livenessEpoch) === true;
      }),
    );
  }

  dataDied(data: DataProcess): void {
    for (const guest of this.guests) guest.died(data);
  }

  /** Cuts the power of all nodes at once. Unsynced data may or may not survive. */
  losePower(downMs: () => number): void {
    for (const node of this.nodes) node.crash();
    this.disk.losePower(this.random);
    this.account.powerFailed();
    this.isSettling = true;
    for (const node of this.nodes) this.scheduler.in(downMs(), () => node.start());
    settle(this, true).catch((error: unknown) => this.fail(error));
  }

  guestError(guest: string, kind: IoKind, error: ArchipelagoError): void {
    this.guestErrors++;
    // The request may have taken effect despite the error.
    if (error.code === 'read-only' && this.holdsUsed) return;
    if ((error.code === 'io-error' || error.code === 'no-space') && this.storeFailed) return;
    // A crash, which a broken hook can cause: it must not count as a finding of this checker.
    if (error.code === 'internal') throw error;
    const what = kind === IO_READ ? 'a read' : kind === IO_WRITE ? 'a write' : kind === IO_FLUSH ? 'a flush' : 'a trim';
    throw new Violation('guest-errors', `${what} of ${guest} failed: ${error.code}: ${error.message}`);
  }

  protected override noticed(): unknown {
    return this.account.ledger.failure;
  }
}
