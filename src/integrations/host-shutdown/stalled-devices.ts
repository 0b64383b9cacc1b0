/**
 * Ends the waits of devices during a shutdown. A device waits for its node or its store without a limit, and so would
 * every process that uses it, the unmount, and the host.
 */
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import { abortDevice, adoptIfOrphaned } from '../host-device/abort.ts';
import { activityOf } from '../host-device/device-state.ts';
import { hasItsDevice } from '../host-device/identity.ts';
import { type DeviceRecord, readRecords } from '../host-device/record.ts';

/** Outlasts a failover and an election, and fits into the five minutes that a Kubernetes host gives its volumes. */
const STALL_MS = 90_000;
const POLL_MS = 1_000;

export interface StallOptions {
  /** Directory of the device records. */
  readonly directory: string;
  readonly clock: Clock;
  /** Receives warnings. */
  readonly report: (line: string) => void;
}

export class StalledDevices {
  /** The ids of the volumes whose I/O was failed. */
  readonly aborted = new Set<string>();
  private readonly options: StallOptions;
  private readonly lastProgress = new Map<string, { progress: number; atMs: number }>();
  private readonly syncing = new Set<string>();
  private readonly reported = new Set<string>();

  constructor(options: StallOptions) {
    this.options = options;
  }

  /** Runs `work`, and meanwhile fails the I/O of each device that has stalled for too long. */
  async during<Value>(work: () => Promise<Value>): Promise<Value> {
    const end = new AbortController();
    const watching = this.watch(end.signal);
    try {
      return await work();
    } finally {
      end.abort();
      await watching;
    }
  }

  /** The device counts as waiting while `sync` runs, because older kernels do not show a flush that is in flight. */
  async whileSyncing<Value>(id: string, sync: () => Promise<Value>): Promise<Value> {
    this.syncing.add(id);
    try {
      return await sync();
    } finally {
      this.syncing.delete(id);
    }
  }

  private async watch(signal: AbortSignal): Promise<void> {
    const { directory, clock } = this.options;
    for (; !signal.aborted; await pause(clock, POLL_MS, signal)) {
      const records = await readRecords(directory).catch((error: unknown) => this.reportOnce(error));
      await Promise.all((records ?? []).map((record) => this.check(record).catch((error) => this.reportOnce(error))));
    }
  }

  private async check(record: DeviceRecord): Promise<void> {
    const { directory, clock, report } = this.options;
    const { id, name, device } = record;
    if (this.aborted.has(id) || !(await hasItsDevice(directory, record))) return;
    // Without a helper, an NBD device neither reconnects nor shows that it waits.
    if (!this.lastProgress.has(id)) await adoptIfOrphaned(directory, record);
    const { isPending, progress } = await activityOf(directory, record);
    const last = this.lastProgress.get(id);
    const isWaiting = isPending || this.syncing.has(id);
    if (!isWaiting || progress !== last?.progress) this.lastProgress.set(id, { progress, atMs: clock.nowMs() });
    else if (clock.nowMs() - last.atMs >= STALL_MS) {
      this.aborted.add(id);
      report(
        `${device} of '${name}' has waited for ${STALL_MS / 1000} s: its I/O fails now, and unsynced writes are lost`,
      );
      await abortDevice(directory, id, clock);
    }
  }

  private reportOnce(error: unknown): undefined {
    const { message } = ArchipelagoError.from(error, 'checking for waiting devices');
    if (!this.reported.has(message)) this.options.report(message);
    this.reported.add(message);
  }
}
