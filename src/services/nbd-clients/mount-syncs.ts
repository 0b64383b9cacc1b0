/**
 * Syncs the file systems on this node's host devices, through their sync agents (ADR 76).
 *
 * Invariant: a sync counts for a request only if it has started after the request arrived. Every wait has a limit.
 */
import {
  ArchipelagoError,
  BoundedMap,
  type Clock,
  pause,
  type SyncFailure,
  type VolumeId,
  withTimeout,
} from '../../base/index.ts';
import type { MountSyncRequest, MountSyncStatus } from '../../cluster/protocol.ts';
import type { WritingDevice } from '../../gateway/nbd/connection.ts';
import { isMountToken } from '../../gateway/nbd/export-names.ts';
import type { SyncAgentEvents, SyncAgentRegistry } from '../../gateway/nbd/sync-options.ts';

export const SYNC_LIMIT_MS = 30_000;
/** How long a device may make no progress. It outlasts a failover. */
const STALL_MS = 10_000;
/** Applies while another sync of this node has stalled, so that an outage does not cost `STALL_MS` for each volume. */
const REPEATED_STALL_MS = 1000;
/** A device and its agent reconnect within this time after a restart of the node. */
const RECONNECT_MS = 5000;
/** A longer sync is polled, so that the caller notices an unresponsive node, and holds no link credit. */
const RESPONSE_MS = 500;
const POLL_MS = 100;
const MAX_REQUESTS = 4096;

export interface MountSyncsOptions {
  readonly clock: Clock;
  /** False until the clients of the previous data process are known. */
  readonly isReady: () => boolean;
  readonly devicesOf: (id: VolumeId) => readonly WritingDevice[];
  /** Returns for how long a mount's device has been awaited, or null if the volume has no lost one. */
  readonly lostMountMs: (id: VolumeId) => number | null;
}

interface Sync {
  readonly startedMs: number;
  readonly ended: PromiseWithResolvers<void>;
  /** The device's last count of requests, and when that was first seen. */
  progress: { readonly count: number; readonly atMs: number };
  outcome?: 'synced' | 'failed' | 'closed';
}

interface Agent {
  readonly requestSync: () => void;
  running: Sync | null;
}

export class MountSyncs implements SyncAgentRegistry {
  private readonly options: MountSyncsOptions;
  private readonly agents = new Map<string, Agent>();
  private readonly requests = new BoundedMap<string, Promise<SyncFailure | null>>(MAX_REQUESTS);

  constructor(options: MountSyncsOptions) {
    this.options = options;
  }

  register(token: string, requestSync: () => void): SyncAgentEvents {
    const agent: Agent = { requestSync, running: null };
    this.agents.set(token, agent);
    const end = (outcome: NonNullable<Sync['outcome']>) => {
      if (agent.running === null) return;
      agent.running.outcome = outcome;
      agent.running.ended.resolve();
      agent.running = null;
    };
    return {
      done: (isSynced) => end(isSynced ? 'synced' : 'failed'),
      closed: () => {
        if (this.agents.get(token) === agent) this.agents.delete(token);
        end('closed');
      },
    };
  }

  async serve(request: MountSyncRequest): Promise<MountSyncStatus> {
    const { clock, isReady } = this.options;
    if (!isReady()) throw new ArchipelagoError('unavailable', 'the node is starting');
    const work = this.requests.get(request.key) ?? this.syncVolume(request);
    // An evicted request that is polled again starts another sync.
    void this.requests.set(request.key, work);
    const ended = work.catch(() => undefined); // Thrown below.
    const hasEnded = await withTimeout(ended, RESPONSE_MS, clock).then(
      () => true,
      () => false,
    );
    if (!hasEnded) return 'pending';
    this.requests.delete(request.key);
    return (await work) ?? 'synced';
  }

  private async syncVolume(request: MountSyncRequest): Promise<SyncFailure | null> {
    const { clock, devicesOf } = this.options;
    const deadlineMs = clock.nowMs() + SYNC_LIMIT_MS;
    while (clock.nowMs() < deadlineMs) {
      const obstacle = this.findObstacle(request);
      if (obstacle !== null && obstacle.ageMs < RECONNECT_MS) {
        await pause(clock, POLL_MS);
        continue;
      }
      const tokens = devicesOf(request.id).flatMap(({ token }) => token ?? []);
      const outcomes = await Promise.all(tokens.map((token) => this.syncDevice(request.id, token, deadlineMs)));
      if (outcomes.includes('timeout')) return 'timeout';
      if (outcomes.includes('failed')) return 'failed';
      // A device that has lost its connection meanwhile may have failed its writes by itself.
      if (!outcomes.includes('closed')) return obstacle?.reason ?? null;
    }
    return 'timeout';
  }

  /** Finds a mount that cannot be synced now. */
  private findObstacle({ id, isMounted }: MountSyncRequest): { reason: SyncFailure; ageMs: number } | null {
    const { devicesOf, lostMountMs } = this.options;
    const devices = devicesOf(id);
    // A device of version 0.7.0 has no token, and never gets an agent.
    if (isMounted && devices.some(({ token }) => token === null)) return { reason: 'unsupported', ageMs: Infinity };
    const orphan = devices.find(({ token }) => token !== null && isMountToken(token) && !this.agents.has(token));
    if (orphan !== undefined) return { reason: 'unsupported', ageMs: orphan.connectedMs };
    const lostMs = isMounted && devices.length === 0 ? lostMountMs(id) : null;
    return lostMs === null ? null : { reason: 'disconnected', ageMs: lostMs };
  }

  private async syncDevice(id: VolumeId, token: string, deadlineMs: number) {
    const agent = this.agents.get(token);
    if (agent === undefined) return 'synced';
    const findDevice = () => this.options.devicesOf(id).find((device) => device.token === token);
    // A sync that is in flight may have passed a file before it was closed.
    const earlier = agent.running;
    if (earlier !== null && !(await this.awaitEnd(earlier, findDevice, deadlineMs))) return 'timeout';
    if (this.agents.get(token) !== agent) return 'closed';
    const sync = agent.running ?? this.start(agent, findDevice());
    if (!(await this.awaitEnd(sync, findDevice, deadlineMs))) return 'timeout';
    const device = findDevice();
    if (device === undefined) return 'closed';
    return device.hasLostWrites && isMountToken(token) ? 'failed' : sync.outcome;
  }

  private start(agent: Agent, device: WritingDevice | undefined): Sync {
    const startedMs = this.options.clock.nowMs();
    const progress = { count: device?.requests ?? 0, atMs: startedMs };
    const sync: Sync = { startedMs, ended: Promise.withResolvers(), progress };
    agent.running = sync;
    agent.requestSync();
    return sync;
  }

  /** Resolves to false at a limit. That is at once for a sync that an earlier request has given up. */
  private async awaitEnd(sync: Sync, findDevice: () => WritingDevice | undefined, deadlineMs: number) {
    const { clock } = this.options;
    while (sync.outcome === undefined) {
      const nowMs = clock.nowMs();
      const count = findDevice()?.requests ?? sync.progress.count;
      if (count !== sync.progress.count) sync.progress = { count, atMs: nowMs };
      const stalledMs = nowMs - sync.progress.atMs;
      if (nowMs >= Math.min(deadlineMs, sync.startedMs + SYNC_LIMIT_MS) || stalledMs >= STALL_MS) return false;
      if (stalledMs >= REPEATED_STALL_MS && this.hasStalledSync(nowMs)) return false;
      // The timeout only starts the next check.
      await withTimeout(sync.ended.promise, POLL_MS, clock).catch(() => undefined);
    }
    return true;
  }

  private hasStalledSync(nowMs: number): boolean {
    return this.agents.values().some(({ running }) => running !== null && nowMs - running.progress.atMs >= STALL_MS);
  }
}
