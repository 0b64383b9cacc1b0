/**
 * Receives a snapshot into a staging area next to the current state. Chunks are acknowledged in order, once durable.
 * When the last chunk has arrived and the overall digest matches, the core decides whether to install the snapshot.
 */
import type { Log } from '../base/index.ts';
import type { SnapshotMeta } from './core/types.ts';
import type { RaftStorage, Staging } from './storage/storage.ts';
import type { Chunk, ChunkReply } from './wire.ts';

export interface ReceivedSnapshot {
  readonly from: string;
  /** The leader's term at the start of the transfer. */
  readonly term: number;
  readonly snapshot: SnapshotMeta;
  readonly staging: Staging;
}

interface Transfer {
  readonly from: string;
  readonly number: number;
  next: number;
  staging: Staging;
}

/** Maximum number of chunks queued for the disk. A sender's window is smaller. */
const MAX_QUEUED_CHUNKS = 64;

export class SnapshotReceiver {
  private readonly storage: RaftStorage;
  private readonly log: Log;
  private readonly reply: (to: string, reply: ChunkReply) => void;
  private readonly complete: (received: ReceivedSnapshot) => Promise<void>;
  private transfer: Transfer | null = null;
  private readonly queue: { from: string; chunk: Chunk }[] = [];
  private working = false;

  constructor(
    storage: RaftStorage,
    log: Log,
    reply: (to: string, reply: ChunkReply) => void,
    /** Takes ownership of the staged state. Resolves when it has been installed or discarded. */
    complete: (received: ReceivedSnapshot) => Promise<void>,
  ) {
    this.storage = storage;
    this.log = log;
    this.reply = reply;
    this.complete = complete;
  }

  /** Queues a chunk. Resolves when the queue has been processed, and rejects on a disk failure. */
  async receive(from: string, chunk: Chunk): Promise<void> {
    if (this.queue.length >= MAX_QUEUED_CHUNKS) return;
    this.queue.push({ from, chunk });
    if (this.working) return;
    this.working = true;
    try {
      for (let next = this.queue.shift(); next !== undefined; next = this.queue.shift())
        await this.handle(next.from, next.chunk);
    } finally {
      this.working = false;
    }
  }

  private async handle(from: string, chunk: Chunk): Promise<void> {
    const transfer = await this.transferFor(from, chunk);
    if (transfer === null) {
      this.reply(from, { transfer: chunk.transfer, next: 0, restart: true });
      return;
    }
    if (chunk.sequence === transfer.next) {
      await transfer.staging.add(chunk.entries);
      transfer.next++;
      if (chunk.last) {
        await this.finish(transfer, chunk);
        return;
      }
    }
    this.reply(from, { transfer: chunk.transfer, next: transfer.next, restart: false });
  }

  /** Returns the chunk's transfer, starting a new one for chunk 0. Returns null for an unknown transfer. */
  private async transferFor(from: string, chunk: Chunk): Promise<Transfer | null> {
    if (this.transfer?.from === from && this.transfer.number === chunk.transfer) return this.transfer;
    if (chunk.sequence !== 0) return null;
    await this.transfer?.staging.discard();
    this.log.info({ from, index: chunk.snapshot.index }, 'receiving a snapshot');
    this.transfer = { from, number: chunk.transfer, next: 0, staging: await this.storage.stage() };
    return this.transfer;
  }

  private async finish(transfer: Transfer, chunk: Chunk): Promise<void> {
    const { staging, from } = transfer;
    this.transfer = null;
    const { count, sum } = staging.digest();
    if (count !== chunk.count || sum !== chunk.sum) {
      this.log.error({ from, count, expected: chunk.count }, 'received a corrupt snapshot; requesting it again');
      await staging.discard();
      this.reply(from, { transfer: chunk.transfer, next: 0, restart: true });
      return;
    }
    await this.complete({ from, term: chunk.term, snapshot: chunk.snapshot, staging });
    this.reply(from, { transfer: chunk.transfer, next: chunk.sequence + 1, restart: false });
  }
}
