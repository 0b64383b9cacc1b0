/** The journal of one volume under one epoch. Each segment is a file that is appended to in place. */
import { constants } from 'node:fs';
import { type ArchipelagoError, assert, CoalescedRuns, isSystemError } from '../../../base/index.ts';
import { refuse } from '../../errors.ts';
import type { StoreWaiter } from '../../store.ts';
import { segmentName } from '../layout.ts';
import type { FileStoreParts } from '../parts.ts';
import { writeSoon } from '../small-transfers.ts';
import { Descriptor } from '../system/descriptors.ts';
import { openFile, syncData, syncDirectory } from '../system/durability.ts';
import { truncateFile, writeWhole, writeWholeSync } from '../system/transfer.ts';
import { recordOwner } from './takeover.ts';

const SEGMENT_FLAGS = constants.O_RDWR | constants.O_CREAT;

interface Segment {
  readonly number: number;
  descriptor: Descriptor | null;
  /** The length up to which all appends have succeeded. */
  length: number;
  /** True if the file may extend beyond `length`, because an append has failed or is in flight. */
  tailUnknown: boolean;
  dirty: boolean;
  /** True if the segment was copied from the previous owner's log. */
  isCopy: boolean;
}

/** The journal's view of the volume store that it belongs to. */
export interface JournalOwner {
  readonly parts: FileStoreParts;
  readonly logDirectory: string;
  readonly failure: ArchipelagoError | null;
  /**
   * Set if `failure` is a failed sync. Appends in flight then fail with it too, because the next owner reads only the
   * records that were flushed.
   */
  readonly syncFailure: ArchipelagoError | null;
  operationStarted(): void;
  operationEnded(): void;
  /** Called after a record has been appended and before it is acknowledged. Throws system errors. */
  recorded(): void;
  /** Replaces `recorded` in a process that must not block. */
  recordedLater(): Promise<void>;
  /** Reports a failed sync, after which durability is unknown. */
  syncFailed(error: unknown): void;
  /** Translates a system error in the log's directory. */
  logError(error: unknown, what: string): ArchipelagoError;
}

export class Journal {
  private readonly owner: JournalOwner;
  private readonly segments = new Map<number, Segment>();
  private current: Segment | null = null;
  private appending = false;
  /** True while the directory entry of a new segment may not be durable. */
  private entriesAdded = false;
  private readonly rounds = new CoalescedRuns(() => this.syncRound());

  constructor(owner: JournalOwner, lengths: Iterable<readonly [segment: number, length: number]>) {
    this.owner = owner;
    for (const [number, length] of lengths)
      this.segments.set(number, { number, descriptor: null, length, tailUnknown: false, dirty: false, isCopy: true });
  }

  append(number: number, position: number, bytes: Uint8Array, waiter: StoreWaiter): boolean {
    assert(!this.appending, 'at most one append to a journal is in flight');
    if (this.owner.failure !== null) return refuse(waiter, this.owner.failure);
    if (!this.owner.parts.mayBlock) return this.appendWithoutBlocking(this.segment(number), position, bytes, waiter);
    let segment: Segment;
    let descriptor: Descriptor;
    try {
      segment = this.segment(number);
      descriptor = this.opened(segment);
      if (segment.tailUnknown || position < segment.length) {
        this.owner.parts.files.ftruncateSync(descriptor.fd, position);
        truncated(segment, position);
      }
    } catch (error) {
      return refuse(waiter, this.owner.logError(error, `opening ${segmentName(number)}`));
    }
    assert(position === segment.length, 'a journal append leaves no gap');
    segment.tailUnknown = true;
    this.owner.parts.reserve?.recordJournal(position + bytes.byteLength);
    const startedMs = this.owner.parts.clock.nowMs();
    if (bytes.byteLength > this.owner.parts.smallBytes || this.owner.parts.backoff.isSlow(startedMs))
      return this.appendLater(segment, descriptor, bytes, waiter);
    try {
      writeWholeSync(this.owner.parts.files, descriptor.fd, bytes, bytes.byteLength, position);
      this.owner.recorded();
    } catch (error) {
      return refuse(waiter, this.owner.logError(error, `appending to ${segmentName(number)}`));
    }
    this.owner.parts.backoff.took(startedMs, this.owner.parts.clock.nowMs());
    appended(segment, bytes.byteLength);
    return true;
  }

  /** True if `sync` has nothing to do or to wait for. */
  get isDurable(): boolean {
    if (this.entriesAdded || this.rounds.inFlight !== null || this.owner.syncFailure !== null) return false;
    for (const { dirty } of this.segments.values()) if (dirty) return false;
    return true;
  }

  /** Makes durable all appends that completed before the call. */
  sync(): Promise<void> {
    return this.rounds.run();
  }

  /** The kernel reports a write-back error only once, so a later sync would succeed. The failure must be sticky. */
  private async syncRound(): Promise<void> {
    const { owner } = this;
    if (owner.syncFailure !== null) throw owner.syncFailure;
    try {
      await this.syncNow();
    } catch (error) {
      owner.syncFailed(error);
      throw error;
    }
  }

  private async syncNow(): Promise<void> {
    const entriesAdded = this.entriesAdded;
    this.entriesAdded = false;
    for (const segment of [...this.segments.values()]) {
      const { descriptor } = segment;
      if (!segment.dirty || descriptor === null) continue;
      segment.dirty = false;
      descriptor.users++;
      try {
        await syncData(this.owner.parts.files, descriptor.fd);
      } finally {
        descriptor.leave();
      }
      // Appends during the sync need the descriptor for the next one.
      if (segment !== this.current && !segment.dirty) retire(segment);
    }
    if (entriesAdded) await syncDirectory(this.owner.parts.files, this.owner.logDirectory);
  }

  /**
   * Removes the segments below `number`. The removal need not be durable, because segments below the header's first are
   * ignored.
   */
  async drop(number: number): Promise<void> {
    for (const segment of [...this.segments.values()]) {
      if (segment.number >= number) continue;
      if (segment === this.current) this.current = null;
      retire(segment);
      try {
        await this.owner.parts.files.promises.unlink(this.path(segment.number));
      } catch (error) {
        if (!isSystemError(error, 'ENOENT'))
          throw this.owner.logError(error, `removing ${segmentName(segment.number)}`);
      }
      this.segments.delete(segment.number);
    }
  }

  close(): void {
    for (const segment of this.segments.values()) retire(segment);
    this.segments.clear();
    this.current = null;
  }

  private appendLater(segment: Segment, descriptor: Descriptor, bytes: Uint8Array, waiter: StoreWaiter): boolean {
    this.appending = true;
    descriptor.users++;
    this.owner.operationStarted();
    writeWhole(this.owner.parts.files, descriptor.fd, bytes, segment.length, (writeError) => {
      this.appending = false;
      descriptor.leave();
      let error: unknown = writeError;
      try {
        if (error === null) this.owner.recorded();
      } catch (recordError) {
        error = recordError;
      }
      if (error === null) appended(segment, bytes.byteLength);
      this.owner.operationEnded();
      waiter.storeDone(
        error === null
          ? this.owner.syncFailure
          : this.owner.logError(error, `appending to ${segmentName(segment.number)}`),
      );
    });
    return false;
  }

  /** The same steps as in `append`, without a synchronous call. */
  private appendWithoutBlocking(segment: Segment, position: number, bytes: Uint8Array, waiter: StoreWaiter): boolean {
    assert(position <= segment.length, 'a journal append leaves no gap');
    const { owner } = this;
    const complete = (error: ArchipelagoError | null) => {
      this.appending = false;
      owner.operationEnded();
      waiter.storeDone(error);
    };
    this.appending = true;
    owner.operationStarted();
    this.writeWithoutBlocking(segment, position, bytes).then(
      () => complete(owner.syncFailure),
      (error: unknown) => complete(owner.logError(error, `appending to ${segmentName(segment.number)}`)),
    );
    return false;
  }

  private async writeWithoutBlocking(segment: Segment, position: number, bytes: Uint8Array): Promise<void> {
    const { parts } = this.owner;
    const { files, reserve, runLogTask } = parts;
    if (segment.descriptor === null && segment.isCopy) await runLogTask('recordOwner', this.owner.logDirectory, null);
    const descriptor =
      segment.descriptor ?? this.attach(segment, await openFile(files, this.path(segment.number), SEGMENT_FLAGS));
    this.current = segment;
    descriptor.users++;
    try {
      if (segment.tailUnknown || position < segment.length) {
        await truncateFile(files, descriptor.fd, position);
        truncated(segment, position);
      }
      segment.tailUnknown = true;
      reserve?.recordJournal(position + bytes.byteLength);
      await new Promise<void>((resolve, reject) =>
        writeSoon(parts, files, descriptor.fd, bytes, position, (error) =>
          error === null ? resolve() : reject(error),
        ),
      );
      await this.owner.recordedLater();
      appended(segment, bytes.byteLength);
    } finally {
      descriptor.leave();
    }
  }

  private segment(number: number): Segment {
    if (this.current !== null && this.current.number === number) return this.current;
    let segment = this.segments.get(number);
    // If an unexpected file of this name exists, its whole content counts as an unknown tail.
    if (segment === undefined)
      segment = { number, descriptor: null, length: 0, tailUnknown: true, dirty: false, isCopy: false };
    return segment;
  }

  private opened(segment: Segment): Descriptor {
    const { parts, logDirectory } = this.owner;
    if (segment.descriptor === null && segment.isCopy) recordOwner(parts, logDirectory, null);
    const descriptor =
      segment.descriptor ?? this.attach(segment, parts.files.openSync(this.path(segment.number), SEGMENT_FLAGS, 0o600));
    this.current = segment;
    return descriptor;
  }

  private attach(segment: Segment, fd: number): Descriptor {
    segment.descriptor = new Descriptor(fd, this.owner.parts);
    if (!this.segments.has(segment.number)) {
      this.segments.set(segment.number, segment);
      this.entriesAdded = true;
    }
    return segment.descriptor;
  }

  private path(number: number): string {
    return `${this.owner.logDirectory}/${segmentName(number)}`;
  }
}

function appended(segment: Segment, length: number): void {
  segment.length += length;
  segment.tailUnknown = false;
  segment.dirty = true;
}

function truncated(segment: Segment, position: number): void {
  segment.length = Math.min(segment.length, position);
  segment.tailUnknown = false;
  segment.dirty = true;
}

function retire(segment: Segment): void {
  segment.descriptor?.retire();
  segment.descriptor = null;
}
