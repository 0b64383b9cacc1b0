/**
 * Admits this node to Raft once its node status record in the store shows that its directory is current, and keeps that
 * record up to date.
 */
import { randomBytes } from 'node:crypto';
import { ArchipelagoError, type Log } from '../../base/index.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { DataChannel } from '../data-child.ts';
import { startFile } from '../status-records/start-file.ts';
import type { OwnStatusRecord } from '../status-records/status-record.ts';
import { StatusRecorder } from '../status-records/status-recorder.ts';

/** The errors that a retry cannot fix. */
const FINAL: readonly string[] = ['corrupt', 'in-use', 'removed', 'unsupported-version'];

export class RaftAdmission {
  /** Resolves when this node may take part in Raft. */
  readonly granted: Promise<void>;
  /** Resolves when no other process can be running as this node. That is at once if its last run ended cleanly here. */
  readonly alone: Promise<void>;
  private readonly grant: () => void;
  private readonly recorder: StatusRecorder;
  private readonly refuse: (error: ArchipelagoError) => void;

  /** `refuse` must end the process. */
  constructor(config: NodeConfig, log: Log, raft: () => RaftNode, refuse: (error: ArchipelagoError) => void) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.granted = promise;
    this.grant = resolve;
    this.refuse = refuse;
    const record = startFile(config.raftDirectory);
    // An unreadable start record makes admission refuse this node.
    this.alone = record.read().then(
      (last) => (last === null || last.hasEnded ? undefined : promise),
      () => promise,
    );
    this.recorder = new StatusRecorder({
      node: config.name,
      record,
      raft,
      clock: systemClock,
      log,
      drawRun: () => randomBytes(8).toString('hex'),
      onReplaced: refuse,
    });
  }

  /** Must be called for each new data process, as soon as it has opened the store. */
  async admit(channel: DataChannel): Promise<void> {
    const store = {
      read: () => channel.request('readNote', {}),
      write: (record) => channel.request('writeNote', record),
      incarnation: () => channel.request('incarnation', {}),
    } satisfies OwnStatusRecord;
    try {
      await this.recorder.use(store);
    } catch (error) {
      const failure = ArchipelagoError.from(error, 'reading the node status record from the store');
      if (FINAL.includes(failure.code)) this.refuse(failure);
      throw failure;
    }
    this.grant();
  }

  get isStoreUnresponsive(): boolean {
    return this.recorder.isStoreUnresponsive;
  }

  get storeError(): string | null {
    return this.recorder.storeError;
  }

  termChanged(): void {
    this.recorder.termChanged();
  }

  /** Records the clean stop. Raft must have stopped. */
  end(): Promise<void> {
    return this.recorder.end();
  }
}
