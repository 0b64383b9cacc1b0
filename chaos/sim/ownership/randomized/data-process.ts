/** The data process of a simulated node, assembled as in `src/node/data/main.ts`. */

import { ArchipelagoError, type LivenessEpoch, type Log, pause, silentLog, Turns } from '../../../../src/base/index.ts';
import { CONTROL_PROCESS, type ControlMethods, type DataMethods } from '../../../../src/cluster/protocol.ts';
import type { AttachedClient } from '../../../../src/gateway/nbd/connection.ts';
import { PageCache } from '../../../../src/mapper/index.ts';
import { ControlNotices } from '../../../../src/node/data/control-notices.ts';
import { Healings } from '../../../../src/node/data/healings.ts';
import type { Command, NodeRecord } from '../../../../src/registry/index.ts';
import { Channel, type Handlers, type MessagePort } from '../../../../src/rpc/index.ts';
import type { ClientTable } from '../../../../src/services/nbd-clients/client-table.ts';
import { Disconnects } from '../../../../src/services/nbd-clients/disconnects.ts';
import type { RegistryPort } from '../../../../src/volume/context.ts';
import { NodeLease } from '../../../../src/volume/lease.ts';
import { sealLogs } from '../../../../src/volume/ownership/seals.ts';
import type { MergePolicy, MergeRateLimiter } from '../../../../src/volume/serving/merge.ts';
import type { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import { Volumes } from '../../../../src/volume/volumes.ts';
import type { LogBudget } from '../../../../src/volume/write-log/budget.ts';
import { smallReadAheadBudget, TINY_LEAVES } from '../../aging.ts';
import type { Host } from '../../host.ts';
import { watchServed } from '../bugs/bug.ts';
import type { DataBugTarget } from './bugs/bug.ts';
import { CachedStore } from './cached-store.ts';
import type { DataLink } from './data-links.ts';
import type { TimedStore } from './store.ts';

/** Longer than any run, so guests never get an error because the volume has no owner. */
const IO_TIMEOUT_MS = 600_000;
/** A small delay, so that messages that arrived while the process was busy run first. */
const TURN_MS = 0.01;
const MERGE_STEP_MS = 1;
const MERGE_WALK_MS = 300;

/** The production RPC methods that this simulation uses. */
type Methods = Pick<
  DataMethods,
  | 'activate'
  | 'table'
  | 'registry'
  | 'cacheStamp'
  | 'lease'
  | 'liveness'
  | 'ping'
  | 'collected'
  | 'snapshot'
  | 'handOver'
  | 'own'
  | 'owned'
  | 'release'
  | 'stats'
  | 'sealLogs'
>;

/** The identified clients of a data process. */
export interface NbdClients {
  readonly table: ClientTable;
  attached(): AttachedClient[];
}

export interface DataProcessOptions {
  readonly name: string;
  readonly host: Host;
  readonly port: MessagePort;
  readonly store: TimedStore;
  readonly links: ReadonlyMap<string, DataLink>;
  readonly bootId: string;
  readonly merges: boolean;
  readonly isAged: boolean;
  readonly logBudget: LogBudget | undefined;
  readonly clients: NbdClients | undefined;
  /** Called when the process logs an internal error or corruption. */
  readonly onInternalError: (message: string) => void;
  /** Called before the process receives any registry state. */
  readonly started: (bugTarget: DataBugTarget) => void;
}

export class DataProcess {
  readonly volumes: Volumes;
  readonly store: TimedStore;
  readonly lease: NodeLease;
  /** True once guests can attach. */
  serving = false;
  private readonly channel: Channel<Methods, ControlMethods>;
  private readonly peers = new Map<string, NodeRecord>();
  private readonly notices: ControlNotices;
  private readonly clients: NbdClients | undefined;
  private readonly healings: Healings | null;

  constructor(options: DataProcessOptions) {
    const { name, host, store, links, merges, isAged, clients, logBudget } = options;
    this.clients = clients;
    const { clock } = host;
    this.store = store;
    // The runs with a disk cache have no read-ahead.
    this.healings = store instanceof CachedStore ? new Healings(store, { dropAll: () => undefined }, 'cluster') : null;
    this.lease = new NodeLease(clock, IO_TIMEOUT_MS);
    const takeovers = new Turns((run) => void host.in(TURN_MS, run));
    const registry: RegistryPort = {
      propose: (command: Command) => this.channel.request('propose', command) as Promise<never>,
    };
    this.volumes = new Volumes({
      node: name,
      livenessEpoch: () => this.notices.livenessEpoch,
      registry,
      blockStore: store,
      takeovers,
      pageCache: new PageCache(isAged ? TINY_LEAVES : {}),
      ...(isAged && { readAheadBudget: smallReadAheadBudget(clock) }),
      ...(logBudget && { logBudget }),
      lease: () => this.lease.current,
      mergeRateLimiter: merges ? paceOf(host) : null,
      bootId: options.bootId,
      clock,
      log: watchingLog(options.onInternalError),
      linkTo: (node) => (this.peers.has(node) ? (links.get(node) ?? null) : null),
      ioTimeoutMs: IO_TIMEOUT_MS,
      ...(clients && {
        clients: clients.table,
        level: () => this.level,
        hasLease: (node: string) => this.peers.get(node)?.alive === true,
      }),
    });
    if (merges) watchServed(this, mergeEveryBlock);
    for (const link of links.values()) {
      link.handler = this.volumes.sessions;
      this.volumes.watchLink(link);
    }
    const peers = {
      replaceAll: (nodes: readonly NodeRecord[]) => {
        this.peers.clear();
        for (const node of nodes) this.peers.set(node.name, node);
      },
      update: (node: NodeRecord) => void this.peers.set(node.name, node),
      remove: (peer: string) => void this.peers.delete(peer),
    };
    this.notices = new ControlNotices(
      this.volumes,
      {
        index: { notify: () => undefined },
        routes: { update: () => undefined },
        ...(clients && { clients: clients.table }),
      },
      peers,
      this.lease,
      new Disconnects(name, () => clients?.attached() ?? []),
      [],
    );
    this.channel = new Channel(options.port, this.methods(), CONTROL_PROCESS, clock);
    options.started({ name, store, volumes: this.volumes, registry, clock, lease: this.lease, takeovers });
  }

  get level(): number {
    return this.notices.level;
  }

  /** Returns true if the process has a valid lease for this liveness epoch. */
  leaseHolds(livenessEpoch: LivenessEpoch): boolean {
    return this.notices.livenessEpoch === livenessEpoch && this.lease.current.valid;
  }

  private methods(): Handlers<Methods> {
    const { volumes, notices, healings } = this;
    return {
      activate: ({ livenessEpoch, ...table }) => {
        healings?.setStamp(table.cacheStamp);
        notices.liveness({ livenessEpoch });
        notices.table(table);
        this.clients?.table.begin();
        this.serving = true;
      },
      table: (table) => {
        healings?.skipTo(table.cacheStamp);
        notices.table(table);
      },
      registry: (notice) => notices.registry(notice),
      cacheStamp: ({ stamp }) => healings?.setStamp(stamp),
      lease: (notice) => notices.lease(notice),
      liveness: (notice) => notices.liveness(notice),
      ping: () => undefined,
      collected: () => undefined,
      snapshot: ({ id, name, volumeName }) => volumes.snapshot(id, name, volumeName),
      handOver: ({ id, to }) => volumes.handOver(id, this.peer(to)),
      own: ({ id }) => volumes.own(id),
      owned: () => volumes.owned(),
      release: ({ id }) => volumes.release(id),
      sealLogs: ({ seals }) => sealLogs(this.store, seals),
      stats: ({ ids }) => volumes.stats(ids),
    };
  }

  private peer(name: string): NodeRecord {
    const node = this.peers.get(name);
    if (node === undefined) throw new ArchipelagoError('not-found', `there is no node '${name}'`);
    return node;
  }
}

/** The scenario removes no snapshot, so the real policy would hardly merge. No choice of blocks may endanger data. */
function mergeEveryBlock({ merger }: ServedVolume): void {
  (merger as unknown as { policy: MergePolicy }).policy.select = async (candidates) => candidates;
}

function paceOf({ clock }: Host): MergeRateLimiter {
  return { take: () => pause(clock, MERGE_STEP_MS), pause: () => pause(clock, MERGE_WALK_MS) };
}

function watchingLog(onInternalError: (message: string) => void): Log {
  const log: Log = {
    ...silentLog,
    info: (context) => {
      const { code, error } = context as { code?: string; error?: string };
      if (code === 'internal' || code === 'corrupt') onInternalError(`${code}: ${error}`);
    },
    child: () => log,
  };
  return log;
}
